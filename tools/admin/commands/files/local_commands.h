// `kvfs local` and its subcommands.
#pragma once

#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

struct LocalFlags {
  std::string path;  // empty: all of the only mount
  bool only_stranded = false;
  bool dry_run = false;
  bool json = false;
  bool yes = false;
};

// Lists the machine-local names, and if `removes` deletes them. Returns the exit code.
Result<int> LocalCommand(const LocalFlags& flags, bool removes);

// Makes the path machine-local if `takes`, and else shared. Returns the exit code.
Result<int> LocalMoveCommand(const LocalFlags& flags, bool takes);

// Warns that a copy of `path` lacks machine-local names, if it has any. Returns their number.
uint64_t WarnOfLocalNames(const std::string& command, const std::string& path);

}  // namespace kvfs::tools
