// The options of kvfsd, from its command line and its configuration file.
#pragma once

#include <string>

#include "tools/common/cli/option_table.h"
#include "tools/kvfsd/node_service.h"

namespace kvfs::tools {

// `app` then points into `flags`.
void AddNodeFlags(CLI::App* app, FlagValues* flags);

// Returns the checked options. The flags take precedence over `config_file`, which may be empty.
Result<NodeServiceOptions> ReadNodeOptions(FlagValues flags, const std::string& config_file);

}  // namespace kvfs::tools
