#include "tools/mount/folder/folder_swap.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <filesystem>

#include "kvcore/base/plural.h"
#include "tools/common/cli/size.h"
#include "tools/common/os/durable_files.h"
#include "tools/common/os/paths.h"
#include "tools/import/import_command.h"

namespace kvfs::tools {

namespace stdfs = std::filesystem;

bool PathExists(const std::string& path) {
  struct stat attr {};
  return lstat(path.c_str(), &attr) == 0 || errno == ENOTCONN;
}

std::string HiddenBeside(const std::string& folder, const std::string& purpose) {
  const stdfs::path path(folder);
  return path.parent_path() / ("." + path.filename().string() + ".kvfs-" + purpose);
}

Status MoveFolder(const std::string& from, const std::string& to) {
  if (renameat2(AT_FDCWD, from.c_str(), AT_FDCWD, to.c_str(), RENAME_NOREPLACE) != 0 &&
      (errno != EINVAL || PathExists(to) || rename(from.c_str(), to.c_str()) != 0)) {
    return ErrnoStatus("cannot move " + from + " to " + to, errno);
  }
  return SyncParent(to);
}

Result<env::posix::UniqueFd> LockBeside(const std::string& folder) {
  const std::string parent = stdfs::path(folder).parent_path();
  env::posix::UniqueFd lock(open(parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!lock.valid() || access(parent.c_str(), W_OK) != 0) {
    return ErrnoStatus("cannot replace " + folder + " in " + parent, errno);
  }
  if (flock(lock.get(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
    return Status::Busy("another `kvfs adopt` or `kvfs leave` is running in " + parent +
                        "; wait for it");
  }
  return lock;
}

Status ForEachFile(const std::string& folder,
                   const std::function<Status(const std::string&, uint64_t)>& visit) {
  std::error_code error;
  std::string path = folder;
  for (stdfs::recursive_directory_iterator entry(folder, error), end; !error && entry != end;
       entry.increment(error)) {
    path = entry->path();
    if (struct stat attr{}; lstat(path.c_str(), &attr) == 0 && S_ISREG(attr.st_mode)) {
      constexpr uint64_t kBlockBytes = 512;  // holes take no space
      const uint64_t size = std::min<uint64_t>(attr.st_size, attr.st_blocks * kBlockBytes);
      KVFS_RETURN_IF_ERROR(visit(path.substr(folder.size()), size));
    }
  }
  return error ? ErrnoStatus("cannot list " + path, error.value()) : Status::Ok();
}

Result<uint64_t> CheckRoomFor(const std::string& folder, const std::string& target) {
  constexpr uint64_t kBytesPerFile = 2048;
  constexpr uint64_t kSpareBytes = 128U << 20;  // a store's reserve and logs
  uint64_t bytes = 0;
  uint64_t needed = kSpareBytes;
  KVFS_RETURN_IF_ERROR(ForEachFile(folder, [&](const std::string& /*path*/, uint64_t size) {
    bytes += size;
    needed += size + size / 32 + kBytesPerFile;
    return Status::Ok();
  }));
  stdfs::path existing(target);
  while (!PathExists(existing)) {
    existing = existing.parent_path();
  }
  std::error_code error;
  if (const uint64_t free = stdfs::space(existing, error).available; !error && free < needed) {
    return Status::NoSpace("the copy of " + folder + " needs about " + FormatSize(needed) + " in " +
                           existing.string() + ", which has " + FormatSize(free) + " free");
  }
  return bytes;
}

Result<ImportTotals> CopyAndVerify(const ImportJob& job, uint64_t bytes,
                                   const std::function<Status()>& settle) {
  constexpr int kRuns = 3;
  ImportTotals first;
  for (int run = 0; run < kRuns; ++run) {
    ImportTotals totals;
    KVFS_RETURN_IF_ERROR(
        ImportWithProgress(job, run == 0 ? "copying: " : "verifying: ", bytes, &totals));
    if (totals.failed > 0) {
      return Status::IoError(Plural(totals.failed, "entry", "entries") + " could not be copied");
    }
    if (run == 0) {
      first = totals;
    } else if (totals.copied == 0) {
      return first;
    }
    KVFS_RETURN_IF_ERROR(settle());
  }
  return Status::Busy("the files keep changing; stop the programs that write them");
}

}  // namespace kvfs::tools
