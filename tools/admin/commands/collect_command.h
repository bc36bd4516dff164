// `kvfs-admin gc`: frees the space of deleted data.
#pragma once

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// Has deleted data given back, by every node of a cluster.
Result<int> CollectCommand(const AdminFlags& flags);

}  // namespace kvfs::tools
