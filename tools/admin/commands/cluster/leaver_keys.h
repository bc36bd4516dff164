// The last step of `kvfs-admin leave`: revokes the keys of the nodes that have left.
#pragma once

#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// `nodes` are the words of the command line. A node needs its key until it has handed everything
// over. Without `wait`, such a node keeps it, and a note on standard error says so. Does nothing in
// a cluster without keys, or of local-first machines.
Status RevokeKeysOfLeavers(const AdminFlags& flags, const std::vector<std::string>& nodes,
                           bool wait);

}  // namespace kvfs::tools
