#include "fs/fuse/notify/grow_probe.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <future>
#include <random>

#include "fs/fuse/notify/own_mount.h"
#include "fs/fuse/notify/raw_notifications.h"

namespace kvfs::fs {
namespace {

constexpr uint64_t kGrownProbeBytes = 1'000'000;  // beyond the first page, whatever its size

// Caches the first byte, then withholds both that byte and one beyond the end.
bool SendProbeStores(int device) {
  return StoreByte(device, kGrowProbeIno, 0, &kGrowProbeByte).ok() &&
         StoreByte(device, kGrowProbeIno, 0, nullptr) == Errno(EFAULT) &&
         StoreByte(device, kGrowProbeIno, kGrownProbeBytes - 1, nullptr) == Errno(EFAULT);
}

bool IsGrownAndIntact(int fd) {
  struct statx cached{};
  char first = 0;
  return statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_SIZE, &cached) == 0 &&
         cached.stx_size == kGrownProbeBytes && syscall(SYS_read, fd, &first, 1) == 1 &&
         first == kGrowProbeByte;
}

}  // namespace

const std::string& GrowProbeName() {
  static const std::string kName = [] {
    std::random_device random;
    return ".kvfs-probe-" + std::to_string(std::uniform_int_distribution<uint64_t>()(random));
  }();
  return kName;
}

fuse_entry_param GrowProbeEntry() {
  fuse_entry_param entry{};
  entry.ino = entry.attr.st_ino = kGrowProbeIno;
  entry.attr.st_mode = S_IFREG | S_IRUSR;
  entry.attr.st_nlink = 1;
  entry.attr.st_uid = geteuid();
  entry.attr.st_gid = getegid();
  entry.attr.st_size = 1;
  entry.attr_timeout = 86'400;  // the Vfs could not answer a GETATTR
  return entry;
}

FsResult<bool> ProbeGrowFile(int device, const std::string& mountpoint) {
  // The thread that has the file open cannot use `device`, so a second one sends the stores.
  std::promise<bool> is_open;
  auto were_sent = std::async(std::launch::async, [device, open = is_open.get_future()]() mutable {
    return open.get() && SendProbeStores(device);
  });
  bool works = false;
  const Errno opened = WithOwnFile(mountpoint, "/" + GrowProbeName(), O_RDONLY, [&](int fd) {
    is_open.set_value(true);
    works = were_sent.get() && IsGrownAndIntact(fd);
  });
  if (!opened.ok()) {
    is_open.set_value(false);
    return opened;
  }
  return works;
}

}  // namespace kvfs::fs
