// `kvfs-admin status`: the health of a mount or cluster.
#pragma once

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

Result<int> StatusCommand(const AdminFlags& flags, bool watch);

}  // namespace kvfs::tools
