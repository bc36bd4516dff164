#include "fs/admin/repository_finder.h"

#include "fs/names/paths.h"
#include "fs/programs/program_files.h"

namespace kvfs::fs {

Task<FsResult<std::string>> RepositoryFinder::Find(std::string path) {
  std::string directory = path;
  while (directory.starts_with('/')) {
    directory.resize(directory.rfind('/'));
    if (!IsGitState(path.substr(directory.size() + 1))) {
      continue;
    }
    const auto is_git = co_await IsGitDirectory(directory);
    if (!is_git.ok()) {
      co_return is_git.error();
    }
    if (*is_git) {
      co_return directory.empty() ? std::string("/") : directory;
    }
  }
  co_return std::string();
}

Task<FsResult<bool>> RepositoryFinder::IsGitDirectory(std::string path) {
  if (const auto known = is_git_directory_.find(path); known != is_git_directory_.end()) {
    co_return known->second;
  }
  bool has_all = true;
  for (size_t i = 0; has_all && i < kGitDirectoryEntries.size(); ++i) {
    const auto found = co_await FindPath(names_, path + "/" + kGitDirectoryEntries[i]);
    if (!found.ok() && found.error() != Errno(ENOENT) && found.error() != Errno(ENOTDIR)) {
      co_return found.error();
    }
    has_all = found.ok();
  }
  is_git_directory_[path] = has_all;
  co_return has_all;
}

}  // namespace kvfs::fs
