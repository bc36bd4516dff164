// `kvfs-admin gc`: frees the space of deleted data.
#pragma once

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// Drops unused chunk references, then compacts the store or every node of the cluster.
Result<int> CollectCommand(const AdminFlags& flags);

}  // namespace kvfs::tools
