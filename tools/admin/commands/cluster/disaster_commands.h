// The commands of kvfs-admin for nodes that are lost for good (doc/operations/recovery.md).
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

struct ConfirmFlags {
  bool yes = false;  // does not ask
  bool dry_run = false;
};

// Makes the reachable members the cluster.
Result<int> RecoverCommand(const AdminFlags& flags, const ConfirmFlags& confirm);
// Returns to the layout before a change whose new nodes are unreachable.
Result<int> AbortCommand(const AdminFlags& flags);
// Turns the data directory of a stopped node into a cluster of its own.
Result<int> SalvageCommand(const AdminFlags& flags, const std::string& data_directory,
                           const ConfirmFlags& confirm);

}  // namespace kvfs::tools
