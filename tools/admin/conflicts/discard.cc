#include "tools/admin/conflicts/discard.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {

Result<StampedFile> StampFile(const std::string& path) {
  struct statx attr{};
  if (statx(AT_FDCWD, path.c_str(), AT_SYMLINK_NOFOLLOW | AT_STATX_FORCE_SYNC, STATX_BASIC_STATS,
            &attr) != 0) {
    return ErrnoStatus("cannot access " + path, errno);
  }
  const auto nanos = [](statx_timestamp time) {
    return static_cast<uint64_t>(time.tv_sec) * 1'000'000'000 + time.tv_nsec;
  };
  StampedFile file{.path = path};
  file.stamp.set_ino(attr.stx_ino);
  file.stamp.set_size(attr.stx_size);
  file.stamp.set_mtime(nanos(attr.stx_mtime));
  file.stamp.set_ctime(nanos(attr.stx_ctime));
  return file;
}

Status DiscardFile(const StampedFile& file) {
  KVFS_ASSIGN_OR_RETURN(const std::string data, StoreOfFile(file.path));
  ops::AdminRequest request;
  request.mutable_conflicts()->set_path(PathInMount(file.path));
  *request.mutable_conflicts()->mutable_discard() = file.stamp;
  return Ask(data, request).status();
}

}  // namespace kvfs::tools
