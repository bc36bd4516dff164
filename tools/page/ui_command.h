// `kvfs ui`: serves the page of a user's folders, and opens it in a browser. The command is the
// server, so the page costs nothing while it is closed, and the daemons' routes stay read-only.
#pragma once

#include <cstdint>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

struct UiFlags {
  uint16_t port = 0;  // 0: a free one
  bool only_serves = false;
};

// Returns after SIGINT or SIGTERM.
Result<int> UiCommand(AdminFlags flags, const UiFlags& ui);

}  // namespace kvfs::tools
