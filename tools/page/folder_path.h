// FolderPath: a path from a request that is known to lie in one of the page's folders.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/env/posix/unique_fd.h"

namespace kvfs::tools {

class FolderPath {
 public:
  // Fails unless `path` is absolute, has no "." or "..", lies in one of `folders`, and leads there
  // through no symbolic link and no other mount. The path need not exist, and may name a link.
  static Result<FolderPath> Check(const std::vector<std::string>& folders, const std::string& path);

  const std::string& path() const { return path_; }
  const std::string& folder() const { return folder_; }
  bool is_symlink() const { return is_symlink_; }

  // Lets go of the inode, which keeps the mount busy. The path can then no longer be opened.
  void Close() { inode_ = env::posix::UniqueFd(); }
  // These open the very inode that was checked, for reading. They fail if it is of another type.
  Result<env::posix::UniqueFd> OpenFile() const;
  Result<env::posix::UniqueFd> OpenDirectory() const;

 private:
  FolderPath(std::string folder, std::string path)
      : folder_(std::move(folder)), path_(std::move(path)) {}

  Status Walk(const std::vector<std::string>& names);
  Result<env::posix::UniqueFd> Reopen(int flags) const;

  std::string folder_;
  std::string path_;
  env::posix::UniqueFd inode_;  // opened with O_PATH; invalid if the path does not exist
  bool is_symlink_ = false;
  bool is_regular_ = false;
};

}  // namespace kvfs::tools
