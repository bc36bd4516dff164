// Finds and reads a git directory without running git, which ignores conflict copies.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "tools/admin/conflicts/discard.h"
#include "tools/admin/conflicts/git_plan.h"

namespace kvfs::tools {

// Returns the canonical git directory of a working tree, linked worktree, submodule or bare
// repository, or of a git directory itself. Fails with kInvalidArgument for any other path.
Result<std::string> FindGitDirectory(const std::string& path);

struct GitDirectory {
  GitFiles files;
  std::map<std::string, StampedFile> copies;  // the conflict copies among `files`
  std::vector<std::string> worktrees;         // "" and "worktrees/NAME/", where there is an index
};

// Reads the files that git maintains. Fails with kBusy while a git command is running there, or a
// merge or rebase is unfinished.
Result<GitDirectory> ReadGitDirectory(const std::string& directory);

}  // namespace kvfs::tools
