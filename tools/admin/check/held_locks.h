// Finds the file locks that the mounts of a cluster hold, as a client of that cluster.
#pragma once

#include <string>
#include <vector>

#include "fs/locks/lock_record.h"
#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

struct LockedPath {
  std::string path;  // from the root of the filesystem; "inode N" for a file without a name
  fs::LockRecord record;
};

// Reads every directory once, because a lock is stored with its file. REQUIRES: flags.peer is set.
Result<std::vector<LockedPath>> FindHeldLocks(const AdminFlags& flags);

}  // namespace kvfs::tools
