// `kvfs-admin hints`: the data that nodes hold for hinted handoff.
#pragma once

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// What nodes keep for others that were away.
Result<int> HintsCommand(const AdminFlags& flags);

}  // namespace kvfs::tools
