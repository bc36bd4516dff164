// `kvfs local` and its subcommands.
#pragma once

#include <cstdint>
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

// These two list and delete the machine-local names. They return the exit code.
Result<int> LocalListCommand(const LocalFlags& flags);
Result<int> LocalCleanCommand(const LocalFlags& flags);

// Makes the path machine-local if `takes`, and else shared. Returns the exit code.
Result<int> LocalMoveCommand(const LocalFlags& flags, bool takes);

// Returns the number of machine-local names at and below `path`.
uint64_t CountLocalNames(const std::string& path);
// Warns that a copy lacks so many of them, unless that is 0.
void WarnOfLocalNames(const std::string& command, uint64_t count);

}  // namespace kvfs::tools
