// `kvfs events`: prints a line whenever something happens that the user should know.
#pragma once

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// Returns only with an error, as when the filesystem is unmounted.
Result<int> EventsCommand(AdminFlags flags);

}  // namespace kvfs::tools
