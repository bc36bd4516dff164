// `kvfs status` and `kvfs-admin status`: the health of a mount or cluster.
#pragma once

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

enum class StatusView : uint8_t { kFull, kOverview };

Result<int> StatusCommand(const AdminFlags& flags, bool watch, StatusView view = StatusView::kFull);

}  // namespace kvfs::tools
