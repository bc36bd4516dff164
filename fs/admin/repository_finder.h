// RepositoryFinder: tells to which git repository a conflict belongs. It remembers what it has
// looked up, so it serves one request. Not thread-safe.
#pragma once

#include <map>
#include <string>

#include "fs/names/namespace.h"

namespace kvfs::fs {

class RepositoryFinder {
 public:
  // Borrows `names`.
  explicit RepositoryFinder(Namespace* names) : names_(names) {}

  // Returns the innermost git directory above `path` if IsGitState holds there, and else "".
  Task<FsResult<std::string>> Find(std::string path);

 private:
  Task<FsResult<bool>> IsGitDirectory(std::string path);

  Namespace* const names_;
  std::map<std::string, bool> is_git_directory_;
};

}  // namespace kvfs::fs
