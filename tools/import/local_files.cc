#include "tools/import/local_files.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <map>
#include <string_view>

namespace kvfs::tools {
namespace {

using env::posix::UniqueFd;

constexpr off_t kBlockBytes = 1 << 20;
constexpr char kAccessAclName[] = "system.posix_acl_access";

int ErrorUnless(bool has_succeeded) { return has_succeeded ? 0 : errno; }

// For the calls that have no variant relative to a directory.
std::string PathOf(const DirectoryEntry& entry) {
  return entry.directory == AT_FDCWD
             ? entry.name
             : "/proc/self/fd/" + std::to_string(entry.directory) + "/" + entry.name;
}

int ReadLink(const DirectoryEntry& link, std::string* target) {
  target->resize(PATH_MAX);
  const ssize_t size = readlinkat(link.directory, link.name.c_str(), target->data(), PATH_MAX);
  const int error = ErrorUnless(size >= 0);
  target->resize(std::max<ssize_t>(size, 0));
  return error;
}

// Returns the first offset from `offset` on that is not in a hole, or `size`.
off_t NextData(int fd, off_t offset, off_t size) {
  const off_t found = offset < size ? lseek(fd, offset, SEEK_DATA) : size;
  if (found < 0) {
    return errno == ENXIO ? size : offset;
  }
  return std::min(found, size);
}

int ReadBlock(int fd, off_t offset, off_t size, std::string* block) {
  block->resize(std::min(kBlockBytes, size - offset));
  for (size_t done = 0; done < block->size();) {
    const ssize_t got =
        pread(fd, block->data() + done, block->size() - done, offset + static_cast<off_t>(done));
    if (got <= 0) {
      return got == 0 ? kSourceChanged : errno;
    }
    done += got;
  }
  return 0;
}

int WriteBlock(int fd, off_t offset, std::string_view block) {
  while (!block.empty()) {
    const ssize_t written = pwrite(fd, block.data(), block.size(), offset);
    if (written < 0) {
      return errno;
    }
    block.remove_prefix(written);
    offset += written;
  }
  return 0;
}

// kvfs knows holes only as large as its chunks, so the smaller ones are found by their zeros.
int WriteSparsely(int fd, off_t offset, std::string_view block) {
  static constexpr std::array<char, 4096> kZeroPage{};
  const auto is_zero = [block](size_t at) {
    return block.substr(at).starts_with(std::string_view(kZeroPage.data(), kZeroPage.size()));
  };
  int error = 0;
  for (size_t start = 0, end = 0; error == 0 && start < block.size();
       start = end + kZeroPage.size()) {
    for (end = start; end < block.size() && !is_zero(end);) {
      end += kZeroPage.size();
    }
    error = WriteBlock(fd, offset + static_cast<off_t>(start), block.substr(start, end - start));
  }
  return error;
}

int CompareBytes(const DirectoryEntry& a, const DirectoryEntry& b, const ByteCounter& counter,
                 bool* is_equal) {
  const UniqueFd left = OpenQuietly(a.directory, a.name, 0);
  if (left.get() < 0) {
    return errno;
  }
  const UniqueFd right = OpenQuietly(b.directory, b.name, 0);
  if (right.get() < 0) {
    return errno;
  }
  const off_t size = a.attr.st_size;
  std::string left_block;
  std::string right_block;
  for (off_t offset = 0; left_block == right_block; offset += kBlockBytes) {
    offset = std::min(NextData(left.get(), offset, size), NextData(right.get(), offset, size));
    if (offset >= size) {
      *is_equal = true;
      break;
    }
    int error = ReadBlock(left.get(), offset, size, &left_block);
    error = error != 0 ? error : ReadBlock(right.get(), offset, size, &right_block);
    if (error != 0 || !counter(left_block.size())) {
      return error != 0 ? error : EINTR;
    }
  }
  return 0;
}

int CopyBytes(const DirectoryEntry& source, int directory, const std::string& name,
              const ByteCounter& counter) {
  const UniqueFd in = OpenQuietly(source.directory, source.name, 0);
  if (in.get() < 0) {
    return errno;
  }
  const UniqueFd out(
      openat(directory, name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR));
  if (out.get() < 0) {
    return errno;
  }
  const off_t size = source.attr.st_size;
  std::string block;
  off_t end = 0;
  for (off_t offset = 0; (offset = NextData(in.get(), end, size)) < size;) {
    int error = ReadBlock(in.get(), offset, size, &block);
    error = error != 0 ? error : WriteSparsely(out.get(), offset, block);
    if (error != 0 || !counter(block.size())) {
      return error != 0 ? error : EINTR;
    }
    end = offset + static_cast<off_t>(block.size());
  }
  struct stat now{};
  if (fstat(out.get(), &now) != 0 || (now.st_size < size && ftruncate(out.get(), size) != 0) ||
      fstat(in.get(), &now) != 0) {
    return errno;
  }
  if (now.st_size != size || now.st_mtim.tv_sec != source.attr.st_mtim.tv_sec ||
      now.st_mtim.tv_nsec != source.attr.st_mtim.tv_nsec) {
    return kSourceChanged;
  }
  // The mount commits the data at each close, and reports a failure there.
  return ErrorUnless(close(dup(out.get())) == 0);
}

using XattrValues = std::map<std::string, std::string>;

// Leaves out those that kvfs computes.
int ReadXattrs(const DirectoryEntry& entry, XattrValues* values, bool* is_incomplete) {
  const std::string path = PathOf(entry);
  ssize_t size = llistxattr(path.c_str(), nullptr, 0);
  if (size <= 0) {
    return size == 0 || errno == ENOTSUP ? 0 : errno;
  }
  std::string names(XATTR_LIST_MAX, '\0');
  std::string value(XATTR_SIZE_MAX, '\0');
  size = llistxattr(path.c_str(), names.data(), names.size());
  for (ssize_t at = 0; at < size;) {
    const std::string name = names.c_str() + at;
    at += static_cast<ssize_t>(name.size()) + 1;
    if (name.starts_with("user.kvfs.")) {
      continue;
    }
    if (const ssize_t length = lgetxattr(path.c_str(), name.c_str(), value.data(), value.size());
        length >= 0) {
      values->emplace(name, value.substr(0, length));
    } else if (errno == EPERM || errno == EACCES || errno == ENOTSUP) {
      *is_incomplete = true;
    } else if (errno != ENODATA) {
      return errno;
    }
  }
  return ErrorUnless(size >= 0);
}

// The mode is set early where that is safe. Another machine may import the same tree, and a merged
// directory gets only the permissions that both had. CopyAttributes reports what fails here.
int MakeDirectory(const DirectoryEntry& source, int directory, const std::string& name) {
  if (mkdirat(directory, name.c_str(), S_IRWXU) != 0) {
    return errno;
  }
  const struct stat& wanted = source.attr;
  const std::string acl = AccessAclOf(source);
  const DirectoryEntry made{directory, name};
  // The mode would bring the entries of an inherited ACL into force.
  const bool has_own_acl =
      acl.empty()
          ? AccessAclOf(made).empty() || lremovexattr(PathOf(made).c_str(), kAccessAclName) == 0
          : lsetxattr(PathOf(made).c_str(), kAccessAclName, acl.data(), acl.size(), 0) == 0;
  if (has_own_acl &&
      fchownat(directory, name.c_str(), wanted.st_uid, wanted.st_gid, AT_SYMLINK_NOFOLLOW) == 0) {
    fchmodat(directory, name.c_str(), (wanted.st_mode & ALLPERMS) | S_IRWXU, AT_SYMLINK_NOFOLLOW);
  }
  return 0;
}

}  // namespace

UniqueFd OpenQuietly(int directory, const std::string& name, int flags) {
  // O_NONBLOCK: a file that has just been replaced by a FIFO must not block.
  flags |= O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
  const int fd = openat(directory, name.c_str(), flags | O_NOATIME);
  return UniqueFd(fd >= 0 || errno != EPERM ? fd : openat(directory, name.c_str(), flags));
}

int ListNames(int directory, std::vector<std::string>* names) {
  std::vector<char> buffer(size_t{32} << 10);
  ssize_t size = lseek(directory, 0, SEEK_SET);
  while (size >= 0 && (size = getdents64(directory, buffer.data(), buffer.size())) > 0) {
    for (ssize_t at = 0; at < size;) {
      const auto* entry = reinterpret_cast<const dirent64*>(buffer.data() + at);
      if (const std::string_view name = entry->d_name; name != "." && name != "..") {
        names->emplace_back(name);
      }
      at += entry->d_reclen;
    }
  }
  const int error = ErrorUnless(size == 0);
  std::ranges::sort(*names);
  return error;
}

int Stat(DirectoryEntry* entry) {
  return ErrorUnless(
      fstatat(entry->directory, entry->name.c_str(), &entry->attr, AT_SYMLINK_NOFOLLOW) == 0);
}

int Compare(const DirectoryEntry& a, const DirectoryEntry& b, const ByteCounter& counter,
            bool* is_equal) {
  *is_equal = false;
  const mode_t type = a.attr.st_mode & S_IFMT;
  if (type != (b.attr.st_mode & S_IFMT)) {
    return 0;
  }
  if (type == S_IFREG) {
    return a.attr.st_size == b.attr.st_size ? CompareBytes(a, b, counter, is_equal) : 0;
  }
  if (type == S_IFLNK) {
    std::string left;
    std::string right;
    int error = ReadLink(a, &left);
    error = error != 0 ? error : ReadLink(b, &right);
    *is_equal = left == right;
    return error;
  }
  *is_equal = (type != S_IFCHR && type != S_IFBLK) || a.attr.st_rdev == b.attr.st_rdev;
  return 0;
}

int CopyContent(const DirectoryEntry& source, int directory, const std::string& name,
                const ByteCounter& counter) {
  switch (const mode_t type = source.attr.st_mode & S_IFMT) {
    case S_IFREG:
      return CopyBytes(source, directory, name, counter);
    case S_IFDIR:
      return MakeDirectory(source, directory, name);
    case S_IFLNK: {
      std::string target;
      const int error = ReadLink(source, &target);
      return error != 0 ? error
                        : ErrorUnless(symlinkat(target.c_str(), directory, name.c_str()) == 0);
    }
    default:
      return ErrorUnless(
          mknodat(directory, name.c_str(), type | S_IRUSR | S_IWUSR, source.attr.st_rdev) == 0);
  }
}

std::string AccessAclOf(const DirectoryEntry& entry) {
  const std::string path = PathOf(entry);
  std::string acl(std::max<ssize_t>(lgetxattr(path.c_str(), kAccessAclName, nullptr, 0), 0), '\0');
  if (!acl.empty()) {
    acl.resize(
        std::max<ssize_t>(lgetxattr(path.c_str(), kAccessAclName, acl.data(), acl.size()), 0));
  }
  return acl;
}

int CopyXattrs(const DirectoryEntry& source, const DirectoryEntry& target, Xattrs how,
               bool* is_incomplete) {
  const std::string to = PathOf(target);
  XattrValues wanted;
  XattrValues present;
  int error = ReadXattrs(source, &wanted, is_incomplete);
  if (error == 0 && (how == Xattrs::kExact || !wanted.empty())) {
    error = ReadXattrs(target, &present, is_incomplete);
  }
  const auto note = [&](int result) {
    if (result != 0 && (errno == EPERM || errno == EACCES || errno == ENOTSUP)) {
      *is_incomplete = true;
    } else if (result != 0 && errno != ENODATA && error == 0) {
      error = errno;
    }
  };
  for (const auto& [name, value] : present) {
    // The system gives a new file its security label.
    if (error == 0 && how == Xattrs::kExact && !wanted.contains(name) &&
        !name.starts_with("security.")) {
      note(lremovexattr(to.c_str(), name.c_str()));
    }
  }
  for (const auto& [name, value] : wanted) {
    const auto there = present.find(name);
    const bool is_due = how == Xattrs::kAdded ? there == present.end() && name != kAccessAclName
                                              : there == present.end() || there->second != value;
    if (error == 0 && is_due) {
      note(lsetxattr(to.c_str(), name.c_str(), value.data(), value.size(), 0));
    }
  }
  return error;
}

int CopyAttributes(const DirectoryEntry& source, DirectoryEntry target, Xattrs how,
                   bool* is_incomplete) {
  if (const int error = Stat(&target); error != 0) {
    return error;
  }
  const struct stat& wanted = source.attr;
  const char* const name = target.name.c_str();
  const auto tolerate = [is_incomplete](int result) {
    *is_incomplete = *is_incomplete || (result != 0 && errno == EPERM);
    return result == 0 || errno == EPERM ? 0 : errno;
  };
  mode_t mode = wanted.st_mode & ALLPERMS;
  // The owner first: changing it clears capabilities and the setuid bit.
  if ((wanted.st_uid != target.attr.st_uid || wanted.st_gid != target.attr.st_gid) &&
      fchownat(target.directory, name, wanted.st_uid, wanted.st_gid, AT_SYMLINK_NOFOLLOW) != 0) {
    if (const int error = tolerate(-1); error != 0) {
      return error;
    }
    mode &= S_ISDIR(wanted.st_mode) ? ALLPERMS : ~(S_ISUID | S_ISGID);
  }
  int error = CopyXattrs(source, target, how, is_incomplete);
  if (error == 0 && !S_ISLNK(wanted.st_mode) && mode != (target.attr.st_mode & ALLPERMS)) {
    error = tolerate(fchmodat(target.directory, name, mode, AT_SYMLINK_NOFOLLOW));
  }
  if (error == 0 && (wanted.st_mtim.tv_sec != target.attr.st_mtim.tv_sec ||
                     wanted.st_mtim.tv_nsec != target.attr.st_mtim.tv_nsec)) {
    const std::array times{wanted.st_atim, wanted.st_mtim};
    error = tolerate(utimensat(target.directory, name, times.data(), AT_SYMLINK_NOFOLLOW));
  }
  return error;
}

}  // namespace kvfs::tools
