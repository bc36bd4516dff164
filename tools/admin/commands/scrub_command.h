// `kvfs-admin scrub`: verifies the stored data of every node.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

struct ScrubFlags {
  std::string from;  // what an interrupted one has printed; may be empty
  bool skip_files = false;
};
// Reads and checks every byte of the store, of every node.
Result<int> ScrubCommand(const AdminFlags& flags, const ScrubFlags& scrub);

}  // namespace kvfs::tools
