// `fsck --peer`: checks a cluster's filesystem as a client of the cluster, while its mounts go on.
#pragma once

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// With `repair`, also repairs the damage of inode numbers that were used twice.
Result<admin::CheckResponse> CheckCluster(const AdminFlags& flags, bool repair);

}  // namespace kvfs::tools
