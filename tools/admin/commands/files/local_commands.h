// `kvfs local list` and `kvfs local clean`.
#pragma once

#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

struct LocalFlags {
  std::string path;  // empty: all of the only mount
  bool only_stranded = false;
  bool json = false;
};

// Lists the machine-local names, and if `removes` deletes them. Returns the exit code.
Result<int> LocalCommand(const LocalFlags& flags, bool removes);

// Warns that a copy of `path` lacks machine-local names, if it has any. Returns their number.
uint64_t WarnOfLocalNames(const std::string& command, const std::string& path);

}  // namespace kvfs::tools
