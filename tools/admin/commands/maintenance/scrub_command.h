// `kvfs-admin scrub`: verifies the stored data of every node.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

struct ScrubFlags {
  std::string from;  // the position that an interrupted scrub printed; may be empty
  bool skip_files = false;
};
// Reads and checks every byte of the store, or of every node of the cluster.
Result<int> ScrubCommand(const AdminFlags& flags, const ScrubFlags& scrub);

}  // namespace kvfs::tools
