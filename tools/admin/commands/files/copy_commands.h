// `kvfs clone` and `kvfs snapshot`: copies of trees by reference, made by the mount's daemon. Each
// prints its answer and returns an exit code, or the error to be printed.
#pragma once

#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

// Into `to` where that is a directory, as cp does.
Result<int> CloneCommand(const std::string& from, const std::string& to, bool json);

struct SnapshotFlags {
  std::string path;  // a directory of a mount
  std::string name;  // empty: the time
  bool list = false;
  bool remove = false;
  bool json = false;
};
Result<int> SnapshotCommand(const SnapshotFlags& flags);

// "20261218T234500Z".
std::string TimeName(int64_t seconds);

}  // namespace kvfs::tools
