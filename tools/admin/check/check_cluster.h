// fsck of a cluster: the store of each node, then the filesystem.
#pragma once

#include <functional>

#include "kvcore/ops/admin_service.h"
#include "tools/admin/check/check_directory.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

using AskMount = std::function<Result<ops::AdminResponse>(const ops::AdminRequest&)>;

// A mount walks the filesystem if `ask_mount` is set; else this process does, as a client. Nodes
// that cannot be checked are named on standard error.
Result<admin::CheckResponse> CheckCluster(const AdminFlags& cluster, const FsckFlags& fsck,
                                          const AskMount& ask_mount);

}  // namespace kvfs::tools
