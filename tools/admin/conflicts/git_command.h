// `kvfs-admin conflicts resolve --git`: repairs a repository that several machines have changed.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// Creates refs for what the merge has hidden, resets the indexes, and then removes the conflict
// copies of git's own files. Leaves the working tree alone. An interrupted run can be repeated.
Result<int> ResolveGitCommand(const AdminFlags& flags, const std::string& path);

}  // namespace kvfs::tools
