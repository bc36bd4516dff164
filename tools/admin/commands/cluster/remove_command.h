// `kvfs-admin remove`: takes a lost machine out of the cluster and revokes its key.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// `machine` is a name or a node id. The command can be repeated after an interruption.
Result<int> RemoveCommand(const AdminFlags& flags, const std::string& machine);

}  // namespace kvfs::tools
