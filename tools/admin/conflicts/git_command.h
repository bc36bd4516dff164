// `kvfs-admin conflicts resolve --git`: repairs a repository that several machines have changed.
#pragma once

#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "tools/admin/conflicts/git_plan.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

struct GitRepair {
  GitRefs created;
  std::vector<std::string> reset;    // paths of indexes
  std::vector<std::string> removed;  // paths of conflict copies
  bool was_needed = false;
};

// Does what ResolveGitCommand() does to a git directory, and prints nothing.
Result<GitRepair> RepairRepository(const std::string& directory, bool is_dry_run);
void PrintRepair(const std::string& path, const GitRepair& repair);

// Creates refs for what the merge has hidden, resets the indexes, and then removes the conflict
// copies of git's own files. Leaves the working tree alone. An interrupted run can be repeated.
Result<int> ResolveGitCommand(const AdminFlags& flags, const std::string& path);

}  // namespace kvfs::tools
