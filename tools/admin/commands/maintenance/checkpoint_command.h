// `kvfs-admin checkpoint`: a point-in-time copy of a store.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

Result<int> CheckpointCommand(const AdminFlags& flags, const std::string& directory);

}  // namespace kvfs::tools
