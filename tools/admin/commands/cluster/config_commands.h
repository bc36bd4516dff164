// `kvfs-admin config` and `log-level`: the settings of a running daemon.
#pragma once

#include <optional>
#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// Prints one option, or all if `name` is empty. With `value`, first sets the option until the
// daemon restarts.
Result<int> ConfigCommand(const AdminFlags& flags, const std::string& name,
                          const std::optional<std::string>& value = {});
// Sets the log level, unless `level` is empty, and prints it.
Result<int> LogLevelCommand(const AdminFlags& flags, const std::string& level);

}  // namespace kvfs::tools
