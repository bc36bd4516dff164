#include "tools/page/folder_path.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>
#include <ranges>
#include <string_view>

#include "tools/common/os/paths.h"

namespace kvfs::tools {

using env::posix::UniqueFd;

Result<FolderPath> FolderPath::Check(const std::vector<std::string>& folders,
                                     const std::string& path) {
  std::string innermost;
  for (const std::string& folder : folders) {
    if (IsWithin(path, folder) && folder.size() > innermost.size()) {
      innermost = folder;
    }
  }
  if (innermost.empty()) {
    return Status::InvalidArgument(path + " is in none of your mounted folders");
  }
  std::vector<std::string> names;
  const std::string_view inside = std::string_view(path).substr(innermost.size());
  // The part before the first slash is empty.
  for (const auto part : inside | std::views::split('/') | std::views::drop(1)) {
    const std::string& name = names.emplace_back(std::string_view(part));
    if (name.empty() || name == "." || name == "..") {
      return Status::InvalidArgument(path + " has an empty name, '.' or '..' in it");
    }
  }
  FolderPath checked(innermost, path);
  KVFS_RETURN_IF_ERROR(checked.Walk(names));
  return checked;
}

Status FolderPath::Walk(const std::vector<std::string>& names) {
  constexpr int kFlags = O_PATH | O_NOFOLLOW | O_CLOEXEC;
  UniqueFd reached(open(folder_.c_str(), kFlags));
  struct stat root{};
  if (!reached.valid() || fstat(reached.get(), &root) != 0) {
    const int error = errno;
    return ErrnoStatus("cannot access " + folder_, error);
  }
  struct stat attr = root;
  for (const std::string& name : names) {
    if (S_ISLNK(attr.st_mode)) {
      return Status::InvalidArgument(path_ + " leads through a symbolic link");
    }
    UniqueFd next(openat(reached.get(), name.c_str(), kFlags));
    if (!next.valid() && (errno == ENOENT || errno == ENOTDIR)) {
      return Status::Ok();  // history may still have it
    }
    if (!next.valid() || fstat(next.get(), &attr) != 0) {
      const int error = errno;
      return ErrnoStatus("cannot access " + path_, error);
    }
    if (attr.st_dev != root.st_dev) {
      return Status::InvalidArgument(path_ + " is on another filesystem than " + folder_);
    }
    reached = std::move(next);
  }
  inode_ = std::move(reached);
  is_symlink_ = S_ISLNK(attr.st_mode);
  is_regular_ = S_ISREG(attr.st_mode);
  return Status::Ok();
}

Result<UniqueFd> FolderPath::OpenFile() const {
  // Opening a pipe could block, and opening a device has effects.
  if (inode_.valid() && !is_regular_) {
    return Status::InvalidArgument(path_ + " is not a regular file");
  }
  return Reopen(O_RDONLY);
}

Result<UniqueFd> FolderPath::OpenDirectory() const { return Reopen(O_RDONLY | O_DIRECTORY); }

Result<UniqueFd> FolderPath::Reopen(int flags) const {
  if (!inode_.valid()) {
    return Status::NotFound(path_ + " does not exist now");
  }
  if (is_symlink_) {
    return Status::InvalidArgument(path_ + " is a symbolic link, which the page does not follow");
  }
  const std::string handle = "/proc/self/fd/" + std::to_string(inode_.get());
  UniqueFd opened(open(handle.c_str(), flags | O_CLOEXEC));
  if (!opened.valid()) {
    const int error = errno;
    return ErrnoStatus("cannot open " + path_, error);
  }
  return opened;
}

}  // namespace kvfs::tools
