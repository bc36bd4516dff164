// The options of a running mount, as `kvfs-admin config list` shows them.
#pragma once

#include <map>
#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

using DaemonOptions = std::map<std::string, std::string>;

// Key of the options from the command line, as a list for -o.
inline constexpr char kGivenOptions[] = "options";

// Asks the daemon that serves the data directory. Fails if none does.
Result<DaemonOptions> AskForOptions(const std::string& data_directory);

}  // namespace kvfs::tools
