// kvfs-admin clients: lists the clients of a cluster and the locks that they hold.
#pragma once

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

Result<int> ClientsCommand(const AdminFlags& flags, bool skips_locks);

}  // namespace kvfs::tools
