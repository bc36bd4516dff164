// `kvfs-admin metrics`: the metrics of a running daemon.
#pragma once

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// Prints the metrics that the HTTP port serves.
Result<int> MetricsCommand(const AdminFlags& flags);

}  // namespace kvfs::tools
