// `kvfs import`: brings an existing directory into a mount.
#pragma once

#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

struct ImportFlags {
  std::string source;
  std::string destination;
  bool dry_run = false;
  bool json = false;
};

// Returns kExitOk, also if there were conflicts, or kExitProblems if entries were left out.
Result<int> ImportCommand(const ImportFlags& flags);

}  // namespace kvfs::tools
