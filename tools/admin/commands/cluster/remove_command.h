// `kvfs remove` and `kvfs-admin remove`: lock a machine out and take it out of the cluster, or let
// it in again.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

struct RemoveFlags {
  std::string machine;  // a name or a node id
  bool force = false;   // also if it is running
  bool undo = false;
};

// The command can be repeated after an interruption.
Result<int> RemoveCommand(const AdminFlags& flags, const RemoveFlags& remove);

}  // namespace kvfs::tools
