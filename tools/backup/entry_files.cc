#include "tools/backup/entry_files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <cerrno>

#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

timespec ToTimespec(const backup::Time& time) {
  return {.tv_sec = time.seconds(), .tv_nsec = static_cast<long>(time.nanos())};
}

Status SetXattrs(const std::string& reached, const backup::Entry& entry, bool acls,
                 const std::string& shown) {
  for (const backup::Xattr& xattr : entry.xattrs()) {
    if (xattr.name().starts_with("system.posix_acl_") == acls &&
        lsetxattr(reached.c_str(), xattr.name().c_str(), xattr.value().data(), xattr.value().size(),
                  0) != 0) {
      return ErrnoStatus("cannot set the extended attribute " + xattr.name() + " of " + shown,
                         errno);
    }
  }
  return Status::Ok();
}

}  // namespace

Result<env::posix::UniqueFd> CreateEntry(int directory, const backup::Entry& entry,
                                         const std::string& shown) {
  constexpr mode_t kPrivate = S_IRUSR | S_IWUSR;
  const char* const name = entry.name().c_str();
  int result = 0;
  if (S_ISREG(entry.mode())) {
    result =
        openat(directory, name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, kPrivate);
  } else if (S_ISLNK(entry.mode())) {
    result = symlinkat(entry.target().c_str(), directory, name);
  } else {
    result = mknodat(directory, name, (entry.mode() & S_IFMT) | kPrivate, entry.rdev());
  }
  if (result < 0) {
    return ErrnoStatus("cannot create " + shown, errno);
  }
  return S_ISREG(entry.mode()) ? env::posix::UniqueFd(result) : env::posix::UniqueFd();
}

Status WriteFully(int fd, uint64_t offset, ByteView bytes, const std::string& shown) {
  size_t done = 0;
  while (done < bytes.size()) {
    const ssize_t put =
        pwrite(fd, bytes.data() + done, bytes.size() - done, static_cast<off_t>(offset + done));
    if (put < 0 && errno != EINTR) {
      return ErrnoStatus("cannot write " + shown, errno);
    }
    done += put > 0 ? static_cast<size_t>(put) : 0;
  }
  return Status::Ok();
}

Status SetEntryAttributes(int directory, const std::string& name, const backup::Entry& entry,
                          const std::string& shown) {
  // /proc/self/fd leads to names that are too long for one path.
  const std::string reached = "/proc/self/fd/" + std::to_string(directory) + "/" + name;
  if (lchown(reached.c_str(), entry.uid(), entry.gid()) != 0 && geteuid() == 0) {
    return ErrnoStatus("cannot set the owner of " + shown, errno);
  }
  // A user may set extended attributes only while the file is writable, which its mode or an ACL
  // may end.
  KVFS_RETURN_IF_ERROR(SetXattrs(reached, entry, /*acls=*/false, shown));
  // Before the mode, which may keep a user from reaching a directory as ".".
  const std::array<timespec, 2> times{ToTimespec(entry.atime()), ToTimespec(entry.mtime())};
  if (utimensat(AT_FDCWD, reached.c_str(), times.data(), AT_SYMLINK_NOFOLLOW) != 0) {
    return ErrnoStatus("cannot set the times of " + shown, errno);
  }
  if (!S_ISLNK(entry.mode()) && chmod(reached.c_str(), entry.mode() & ALLPERMS) != 0) {
    return ErrnoStatus("cannot set the permissions of " + shown, errno);
  }
  return SetXattrs(reached, entry, /*acls=*/true, shown);
}

}  // namespace kvfs::tools
