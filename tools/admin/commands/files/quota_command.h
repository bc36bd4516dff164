// `kvfs-admin quota`: shows, sets and removes the quota of a directory.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

struct QuotaFlags {
  std::string path;
  std::string bytes;  // a size such as "10G"; empty keeps the current limit
  std::optional<uint64_t> files;
  bool remove = false;
};
Result<int> QuotaCommand(const AdminFlags& flags, const QuotaFlags& quota);

}  // namespace kvfs::tools
