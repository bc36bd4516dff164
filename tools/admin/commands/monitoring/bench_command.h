// `kvfs-admin bench`: what a directory can do, in a minute or less. For comparing machines and
// settings, and kvfs with whatever else is mounted; tests/bench measures more, and beside others.
#pragma once

#include <cstdint>
#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

struct BenchFlags {
  std::string directory;
  std::string size = "256M";  // of the large file
  uint32_t files = 1000;      // small ones
};
Result<int> BenchCommand(const AdminFlags& flags, const BenchFlags& bench);

}  // namespace kvfs::tools
