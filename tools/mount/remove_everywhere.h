// `kvfs remove`: removes a machine from one folder, and finds it in the user's other folders.
#pragma once

#include "kvcore/base/status.h"
#include "tools/admin/commands/cluster/remove_command.h"

namespace kvfs::tools {

// Removes it from the other folders too if `all` is set, or the user agrees at a terminal. Returns
// kExitProblems if that fails for one of them.
Result<int> RemoveEverywhere(const AdminFlags& flags, const RemoveFlags& remove, bool all);

}  // namespace kvfs::tools
