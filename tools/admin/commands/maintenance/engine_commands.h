// `kvfs-admin engine`: the statistics and files of the storage engine.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

Result<int> EngineStatsCommand(const AdminFlags& flags);
// Prints one file of a data directory. Needs no daemon.
Result<int> EngineDumpCommand(const AdminFlags& flags, const std::string& file);

}  // namespace kvfs::tools
