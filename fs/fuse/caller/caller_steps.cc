#include "fs/fuse/caller/caller_steps.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <unistd.h>

#include <cstddef>
#include <cstring>
#include <random>
#include <string>

#include "fs/fuse/caller/proc_file.h"
#include "kvcore/base/hash.h"

namespace kvfs::fs {
namespace {

constexpr uint32_t kTmpfileOpcode = 51;  // Debian 12's header lacks these two
constexpr uint32_t kCopyRange64Opcode = 53;

// Returns 0 if the request is too short.
template <typename Field>
Field FieldOfRequest(ByteView request, size_t offset_in_body) {
  Field field = 0;
  if (const size_t at = sizeof(fuse_in_header) + offset_in_body;
      at + sizeof(field) <= request.size()) {
    std::memcpy(&field, request.data() + at, sizeof(field));
  }
  return field;
}

// A thread may have a name of its own, such as "worker 3".
ProgramLabel ProgramOfThread(uint32_t tid) {
  constexpr std::string_view kLabel = "\nTgid:\t";
  const std::string status = ReadProcFile(tid, "status");
  const size_t at = status.find(kLabel);
  if (at == std::string::npos) {
    return {};
  }
  const auto process = LeadingNumber(std::string_view(status).substr(at + kLabel.size()), 10);
  const std::string name = ReadProcFile(static_cast<uint32_t>(process.value_or(tid)), "comm");
  return ProgramLabel(std::string_view(name).substr(0, name.rfind('\n')));
}

}  // namespace

CallerSteps::CallerSteps() : tracker_(&clock_, std::random_device()()) {}

// A shell changes the group between fork and exec, so that is asked for each time. Only the cgroup,
// which costs a file, is remembered.
JobKey CallerSteps::JobOf(uint32_t tid) {
  constexpr size_t kMaxKnownThreads = 256;
  const pid_t group = tid != 0 ? getpgid(static_cast<pid_t>(tid)) : -1;
  if (group < 0) {  // it has gone, or is in a namespace above the daemon's
    return 0;
  }
  const int64_t now = clock_.MonotonicMicros();
  {
    const std::lock_guard lock(mutex_);
    const auto known = threads_.find(tid);
    if (known != threads_.end() && known->second.group == group &&
        now - known->second.read_at < kStepPauseMicros) {
      return known->second.job;
    }
  }
  const JobKey job = SipHash24({static_cast<uint64_t>(group), 0}, ReadProcFile(tid, "cgroup")) | 1U;
  const std::lock_guard lock(mutex_);
  if (threads_.size() >= kMaxKnownThreads) {
    threads_.clear();
  }
  threads_[tid] = {.group = group, .job = job, .read_at = now};
  return job;
}

Step CallerSteps::Continue(Caller caller) {
  return tracker_.Continue(caller.job, [caller] { return ProgramOfThread(caller.tid); });
}

Step CallerSteps::OfHandle(uint64_t handle) {
  Caller opener;
  {
    const std::lock_guard lock(mutex_);
    const auto found = openers_.find(handle);
    opener = found != openers_.end() ? found->second : Caller();
  }
  return Continue(opener);
}

Step CallerSteps::OfRequest(ByteView request) {
  fuse_in_header header{};
  std::memcpy(&header, request.data(), sizeof(header));
  switch (header.opcode) {
    case FUSE_OPEN:
      if ((FieldOfRequest<uint32_t>(request, offsetof(fuse_open_in, flags)) & O_TRUNC) == 0) {
        return {};
      }
      return OfThread(header.pid);
    case FUSE_CREATE:
    case kTmpfileOpcode:
    case FUSE_MKNOD:
    case FUSE_MKDIR:
    case FUSE_SYMLINK:
    case FUSE_LINK:
    case FUSE_UNLINK:
    case FUSE_RMDIR:
    case FUSE_RENAME:
    case FUSE_RENAME2:
    case FUSE_SETATTR:
    case FUSE_SETXATTR:
    case FUSE_REMOVEXATTR:
      return OfThread(header.pid);
    case FUSE_WRITE:
      return OfHandle(FieldOfRequest<uint64_t>(request, offsetof(fuse_write_in, fh)));
    case FUSE_FALLOCATE:
      return OfHandle(FieldOfRequest<uint64_t>(request, offsetof(fuse_fallocate_in, fh)));
    case FUSE_COPY_FILE_RANGE:
    case kCopyRange64Opcode:
      return OfHandle(FieldOfRequest<uint64_t>(request, offsetof(fuse_copy_file_range_in, fh_out)));
    default:
      return {};
  }
}

void CallerSteps::NoteOpened(uint64_t handle, uint32_t tid) {
  const Caller opener{.job = JobOf(tid), .tid = tid};
  const std::lock_guard lock(mutex_);
  openers_[handle] = opener;
}

void CallerSteps::NoteReleased(uint64_t handle) {
  const std::lock_guard lock(mutex_);
  openers_.erase(handle);
}

}  // namespace kvfs::fs
