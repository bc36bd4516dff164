#include "tools/import/local_files.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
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

int CopyBytes(const DirectoryEntry& source, const UniqueFd& in, UniqueFd out,
              const ByteCounter& counter) {
  const off_t size = source.attr.st_size;
  std::string block;
  off_t end = 0;
  for (off_t offset = 0; (offset = NextData(in.get(), end, size)) < size;) {
    int error = ReadBlock(in.get(), offset, size, &block);
    error = error != 0 ? error : posix_sink::Write(out.get(), offset, block);
    if (error != 0 || !counter(block.size())) {
      return error != 0 ? error : EINTR;
    }
    end = offset + static_cast<off_t>(block.size());
  }
  struct stat now{};
  if (fstat(in.get(), &now) != 0) {
    return errno;
  }
  if (now.st_size != size || now.st_mtim.tv_sec != source.attr.st_mtim.tv_sec ||
      now.st_mtim.tv_nsec != source.attr.st_mtim.tv_nsec) {
    return kSourceChanged;
  }
  return posix_sink::Close(std::move(out), size);
}

// Leaves out the target of a symbolic link, and the extended attributes.
backup::Entry EntryOfStat(const struct stat& attr) {
  backup::Entry entry;
  entry.set_mode(attr.st_mode);
  entry.set_uid(attr.st_uid);
  entry.set_gid(attr.st_gid);
  entry.set_rdev(attr.st_rdev);
  entry.mutable_atime()->set_seconds(attr.st_atim.tv_sec);
  entry.mutable_atime()->set_nanos(attr.st_atim.tv_nsec);
  entry.mutable_mtime()->set_seconds(attr.st_mtim.tv_sec);
  entry.mutable_mtime()->set_nanos(attr.st_mtim.tv_nsec);
  return entry;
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
  if (S_ISDIR(source.attr.st_mode)) {
    return MakeDirectory(source, directory, name);
  }
  backup::Entry entry = EntryOfStat(source.attr);
  UniqueFd in;
  int error = 0;
  if (S_ISREG(entry.mode())) {
    in = OpenQuietly(source.directory, source.name, 0);
    error = ErrorUnless(in.valid());
  } else if (S_ISLNK(entry.mode())) {
    error = ReadLink(source, entry.mutable_target());
  }
  UniqueFd out;
  error = error != 0 ? error : posix_sink::Create(directory, name, entry, &out);
  return error == 0 && out.valid() ? CopyBytes(source, in, std::move(out), counter) : error;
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
  backup::Entry entry;
  posix_sink::Refusals refusals;
  int error = posix_sink::ReadXattrs(source.directory, source.name, &entry, &refusals);
  if (error == 0) {
    error = posix_sink::SetXattrs(target.directory, target.name, entry, how, &refusals);
  }
  *is_incomplete = *is_incomplete || refusals.any();
  return error;
}

int CopyAttributes(const DirectoryEntry& source, DirectoryEntry target, Xattrs how,
                   bool* is_incomplete) {
  backup::Entry entry = EntryOfStat(source.attr);
  posix_sink::Refusals refusals;
  int error = Stat(&target);
  if (error == 0) {
    error = posix_sink::ReadXattrs(source.directory, source.name, &entry, &refusals);
  }
  if (error == 0) {
    error = posix_sink::SetRights(target.directory, target.name, entry, how, &refusals);
  }
  // Setting what it has already would be a change that the other machines have to fetch.
  if (error == 0 && (source.attr.st_mtim.tv_sec != target.attr.st_mtim.tv_sec ||
                     source.attr.st_mtim.tv_nsec != target.attr.st_mtim.tv_nsec)) {
    error = posix_sink::SetTimes(target.directory, target.name, entry, &refusals);
  }
  *is_incomplete = *is_incomplete || refusals.any();
  return error;
}

}  // namespace kvfs::tools
