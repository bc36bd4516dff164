// `kvfs-admin verify`, `wait-converged` and `repair`: compare the replicas of a cluster.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// Returns kExitProblems if replicas hold different keys or one is unreachable. With `strict`, also
// if they hold different chunk references.
Result<int> VerifyCommand(const AdminFlags& flags, bool strict);
// Waits until the cluster is quiescent (kvcore/ops/convergence.h) and no chunk is missing. Returns
// kExitProblems after `timeout_seconds`. `path` is optional and lies in a local mount: a directory
// selects the mount's cluster, and a file limits the wait to that file.
Result<int> WaitConvergedCommand(const AdminFlags& flags, const std::string& path,
                                 double timeout_seconds);
// Runs an anti-entropy round on every node now.
Result<int> RepairCommand(const AdminFlags& flags);

}  // namespace kvfs::tools
