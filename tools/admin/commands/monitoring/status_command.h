// `kvfs status` and `kvfs-admin status`: the health of a mount or cluster.
#pragma once

#include <functional>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"
#include "tools/admin/render/overview.h"

namespace kvfs::tools {

enum class StatusView : uint8_t { kFull, kOverview };

// Returns what `kvfs status` shows.
Result<Overview> AskForOverview(const AdminFlags& flags);

Result<int> StatusCommand(const AdminFlags& flags, bool watch, StatusView view = StatusView::kFull);

// Calls `show` on a cleared screen every two seconds, until nobody reads the output.
int WatchStatus(bool is_json, StatusView view, const std::function<Result<int>()>& show);

// `kvfs machines`: the machines of `kvfs status`, as a table.
Result<int> MachinesCommand(const AdminFlags& flags);

}  // namespace kvfs::tools
