// `kvfs rebuild`: replaces the damaged store of a synced folder by one that is filled from another
// machine (doc/design/repair.md).
#pragma once

#include <string>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::tools {

struct RebuildFlags {
  std::string mountpoint;
  std::string data;                       // may be empty
  std::vector<std::string> option_lists;  // as for `kvfs mount -o`
  bool local = false;                     // only the machine-local store
};

// Changes nothing unless it gets as far as a complete new store, for which another machine must
// answer unless `local` is set. After a kill, the same command goes on.
Status Rebuild(const RebuildFlags& flags);

}  // namespace kvfs::tools
