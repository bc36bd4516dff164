#include "tools/backup/posix_sink.h"

#include <fcntl.h>
#include <linux/limits.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "fs/model/xattr_names.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools::posix_sink {
namespace {

int ErrorUnless(bool has_succeeded) { return has_succeeded ? 0 : errno; }

// /proc/self/fd leads to names that are too long for one path. It also reaches a directory whose
// mode no longer lets its owner search it.
std::string PathTo(int directory, const std::string& name) {
  if (directory == AT_FDCWD) {
    return name;
  }
  return "/proc/self/fd/" + std::to_string(directory) + "/" + (name == "." ? "" : name);
}

bool IsRefusal(int error) { return error == EPERM || error == EACCES || error == ENOTSUP; }

// Takes the result of a call that has set errno.
int NoteRefusal(int result, const std::string& what, Refusals* refusals) {
  const int error = ErrorUnless(result == 0);
  if (IsRefusal(error) && refusals->other.ok()) {
    refusals->other = ErrnoStatus("cannot set the " + what, error);
  }
  return IsRefusal(error) ? 0 : error;
}

int WriteAll(int file, uint64_t offset, ByteView bytes) {
  while (!bytes.empty()) {
    const ssize_t written = pwrite(file, bytes.data(), bytes.size(), static_cast<off_t>(offset));
    if (written < 0 && errno != EINTR) {
      return errno;
    }
    bytes.remove_prefix(std::max<ssize_t>(written, 0));
    offset += std::max<ssize_t>(written, 0);
  }
  return 0;
}

const backup::Xattr* FindXattr(const backup::Entry& entry, const std::string& name) {
  const auto found = std::ranges::find(entry.xattrs(), name, &backup::Xattr::name);
  return found != entry.xattrs().end() ? &*found : nullptr;
}

timespec ToTimespec(const backup::Time& time) {
  return {.tv_sec = time.seconds(), .tv_nsec = static_cast<long>(time.nanos())};
}

}  // namespace

// ---- Content ----

int Create(int directory, const std::string& name, const backup::Entry& entry,
           env::posix::UniqueFd* file) {
  constexpr mode_t kPrivate = S_IRUSR | S_IWUSR;
  if (S_ISREG(entry.mode())) {
    const int fd =
        openat(directory, name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, kPrivate);
    const int error = ErrorUnless(fd >= 0);
    *file = env::posix::UniqueFd(fd);
    return error;
  }
  if (S_ISDIR(entry.mode())) {
    return ErrorUnless(mkdirat(directory, name.c_str(), S_IRWXU) == 0);
  }
  if (S_ISLNK(entry.mode())) {
    return ErrorUnless(symlinkat(entry.target().c_str(), directory, name.c_str()) == 0);
  }
  return ErrorUnless(
      mknodat(directory, name.c_str(), (entry.mode() & S_IFMT) | kPrivate, entry.rdev()) == 0);
}

// kvfs knows holes only as large as its chunks, so the smaller ones are found by their zeros.
int Write(int file, uint64_t offset, ByteView bytes) {
  static constexpr std::array<char, 4096> kZeroPage{};
  const auto is_zero = [bytes](size_t at) {
    return bytes.substr(at).starts_with(ByteView(kZeroPage.data(), kZeroPage.size()));
  };
  int error = 0;
  for (size_t start = 0, end = 0; error == 0 && start < bytes.size();
       start = end + kZeroPage.size()) {
    for (end = start; end < bytes.size() && !is_zero(end);) {
      end += kZeroPage.size();
    }
    error = WriteAll(file, offset + start, bytes.substr(start, end - start));
  }
  return error;
}

int Close(env::posix::UniqueFd file, uint64_t size) {
  // A size that is set needlessly can reach the disk before the content, and pass for complete.
  const off_t end = lseek(file.get(), 0, SEEK_END);
  if (end < 0 ||
      (static_cast<uint64_t>(end) < size && ftruncate(file.get(), static_cast<off_t>(size)) != 0)) {
    return errno;
  }
  return ErrorUnless(close(dup(file.get())) == 0);
}

// ---- Attributes ----

Status Refusals::ToStatus(const std::string& shown) const {
  if (has_owner && geteuid() == 0) {
    return ErrnoStatus("cannot set the owner of " + shown, EPERM);
  }
  return other.ok() ? other : other.Annotate(shown);
}

int ReadXattrs(int directory, const std::string& name, backup::Entry* entry, Refusals* refusals) {
  const std::string path = PathTo(directory, name);
  ssize_t size = llistxattr(path.c_str(), nullptr, 0);
  if (size <= 0) {
    return size == 0 || errno == ENOTSUP ? 0 : errno;
  }
  std::string names(XATTR_LIST_MAX, '\0');
  std::string value(XATTR_SIZE_MAX, '\0');
  size = llistxattr(path.c_str(), names.data(), names.size());
  for (ssize_t at = 0; at < size;) {
    const std::string key = names.c_str() + at;
    at += std::ssize(key) + 1;
    if (key.starts_with("user.kvfs.")) {
      continue;
    }
    const ssize_t length = lgetxattr(path.c_str(), key.c_str(), value.data(), value.size());
    if (length >= 0) {
      backup::Xattr* const xattr = entry->add_xattrs();
      xattr->set_name(key);
      xattr->set_value(value.substr(0, length));
    } else if (const int error = NoteRefusal(-1, "extended attribute " + key, refusals);
               error != 0 && error != ENODATA) {
      return error;
    }
  }
  return ErrorUnless(size >= 0);
}

int SetXattrs(int directory, const std::string& name, const backup::Entry& entry, Xattrs how,
              Refusals* refusals) {
  const std::string path = PathTo(directory, name);
  backup::Entry present;
  int error = how == Xattrs::kExact || entry.xattrs_size() > 0
                  ? ReadXattrs(directory, name, &present, refusals)
                  : 0;
  for (const backup::Xattr& xattr : present.xattrs()) {
    // The system gives a new file its security label.
    if (error == 0 && how == Xattrs::kExact && FindXattr(entry, xattr.name()) == nullptr &&
        !xattr.name().starts_with("security.")) {
      const std::string what = "extended attribute " + xattr.name();
      error = NoteRefusal(lremovexattr(path.c_str(), xattr.name().c_str()), what, refusals);
      error = error == ENODATA ? 0 : error;
    }
  }
  // A user may set extended attributes only while the file is writable, which its ACL may end.
  for (const bool is_acl_turn : {false, true}) {
    for (const backup::Xattr& xattr : entry.xattrs()) {
      const bool is_acl = xattr.name() == fs::kAclAccessName;
      const backup::Xattr* const there = FindXattr(present, xattr.name());
      const bool is_due = how == Xattrs::kAdded
                              ? there == nullptr && !is_acl
                              : there == nullptr || there->value() != xattr.value();
      if (error == 0 && is_due && is_acl == is_acl_turn) {
        const std::string what = "extended attribute " + xattr.name();
        error = NoteRefusal(lsetxattr(path.c_str(), xattr.name().c_str(), xattr.value().data(),
                                      xattr.value().size(), 0),
                            what, refusals);
      }
    }
  }
  return error;
}

int SetRights(int directory, const std::string& name, const backup::Entry& entry, Xattrs how,
              Refusals* refusals) {
  const std::string path = PathTo(directory, name);
  struct stat present{};
  if (lstat(path.c_str(), &present) != 0) {
    return errno;
  }
  mode_t mode = entry.mode() & ALLPERMS;
  // The owner comes first, since a change of it clears capabilities and the setuid bit.
  const bool changes_owner = present.st_uid != entry.uid() || present.st_gid != entry.gid();
  if (changes_owner && lchown(path.c_str(), entry.uid(), entry.gid()) != 0) {
    if (!IsRefusal(errno) && errno != EINVAL) {  // the latter in a user namespace that lacks the id
      return errno;
    }
    refusals->has_owner = true;
    // Anybody could run the file with the caller's rights.
    mode &= S_ISDIR(entry.mode()) ? ALLPERMS : ~(S_ISUID | S_ISGID);
  }
  if (const int error = SetXattrs(directory, name, entry, how, refusals); error != 0) {
    return error;
  }
  if (S_ISLNK(entry.mode()) || mode == (present.st_mode & ALLPERMS)) {
    return 0;
  }
  return NoteRefusal(fchmodat(AT_FDCWD, path.c_str(), mode, AT_SYMLINK_NOFOLLOW), "permissions",
                     refusals);
}

int SetTimes(int directory, const std::string& name, const backup::Entry& entry,
             Refusals* refusals) {
  const std::string path = PathTo(directory, name);
  const std::array times{ToTimespec(entry.atime()), ToTimespec(entry.mtime())};
  return NoteRefusal(utimensat(AT_FDCWD, path.c_str(), times.data(), AT_SYMLINK_NOFOLLOW), "times",
                     refusals);
}

// Linux does not pass syncfs(2) on to a FUSE daemon, but on kvfs an fsync covers all earlier
// changes.
int Sync(int directory) {
  return ErrorUnless(syncfs(directory) == 0 && (fsync(directory) == 0 || errno == EINVAL));
}

}  // namespace kvfs::tools::posix_sink
