// `kvfs-admin config` and `log-level`: the settings of a running daemon.
#pragma once

#include <optional>
#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// `name` empty: all of them. `value`: the option gets it first, until the daemon is started anew.
Result<int> ConfigCommand(const AdminFlags& flags, const std::string& name,
                          const std::optional<std::string>& value = {});
// `level` empty: says which it is.
Result<int> LogLevelCommand(const AdminFlags& flags, const std::string& level);

}  // namespace kvfs::tools
