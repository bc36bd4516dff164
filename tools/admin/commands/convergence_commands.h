// `kvfs-admin verify`, `wait-converged` and `repair`: compare the replicas of a cluster.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// kExitProblems if homes hold different things, or not all were heard. `strict`: also where they
// hold different references to chunks only.
Result<int> VerifyCommand(const AdminFlags& flags, bool strict);
// Waits until all homes hold the same, nothing is kept for others, and mounts have looked at what
// was merged; kExitProblems if that is not so after `timeout_seconds`. `path`, if there is one, is
// of a mount on this machine: a directory stands for all of its cluster, of a file only itself is
// waited for.
Result<int> WaitConvergedCommand(const AdminFlags& flags, const std::string& path,
                                 double timeout_seconds);
// Has all nodes compare what they keep and bring up to date what differs, now.
Result<int> RepairCommand(const AdminFlags& flags);

}  // namespace kvfs::tools
