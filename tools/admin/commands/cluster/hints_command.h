// `kvfs-admin hints`: the data that nodes hold for hinted handoff.
#pragma once

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

Result<int> HintsCommand(const AdminFlags& flags);

}  // namespace kvfs::tools
