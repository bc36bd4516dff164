// `kvfs status` and `kvfs-admin status`: the health of a mount or cluster.
#pragma once

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"
#include "tools/admin/render/overview.h"

namespace kvfs::tools {

enum class StatusView : uint8_t { kFull, kOverview };

// Returns what `kvfs status` shows.
Result<Overview> AskForOverview(const AdminFlags& flags);

Result<int> StatusCommand(const AdminFlags& flags, bool watch, StatusView view = StatusView::kFull);

}  // namespace kvfs::tools
