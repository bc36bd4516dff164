// `kvfs-admin trace`: who asks whom for one operation on a file, and how long each takes.
#pragma once

#include <optional>
#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// Gives the file the permissions that it has, and shows the requests that this took in the cluster;
// with `seconds`, shows those of whatever others do to the file, or beside it, in that time
// instead. REQUIRES: a peer.
Result<int> TraceCommand(const AdminFlags& flags, const std::string& path,
                         std::optional<double> seconds);

}  // namespace kvfs::tools
