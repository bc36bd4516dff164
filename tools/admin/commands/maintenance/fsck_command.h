// `kvfs-admin fsck`: checks and repairs a store and its filesystem.
#pragma once

#include "kvcore/base/status.h"
#include "tools/admin/check/check_directory.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// Asks the daemon if one serves the store; otherwise opens the data directory.
Result<int> FsckCommand(const AdminFlags& flags, const FsckFlags& fsck);

}  // namespace kvfs::tools
