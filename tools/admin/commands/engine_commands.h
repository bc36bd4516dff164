// `kvfs-admin engine`: the statistics and files of the storage engine.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

Result<int> EngineStatsCommand(const AdminFlags& flags);
// Needs no daemon: reads one file of a data directory.
Result<int> EngineDumpCommand(const AdminFlags& flags, const std::string& file);

}  // namespace kvfs::tools
