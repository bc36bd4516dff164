// A store that holds no files may be given up, so that its node can join a cluster instead.
#pragma once

#include "kvcore/base/status.h"
#include "kvcore/base/task.h"
#include "kvcore/model/local_store.h"

namespace kvfs::tools {

// Whether the store holds anything a user put there: a name, a file, an extended attribute,
// unmerged work, or an item of `kvfs-admin kv`. kCorruption.
Result<bool> HoldsUserData(replication::LocalStore* store);

// Deletes every key, the node's identity included, atomically and durably.
Task<Status> EraseStore(replication::LocalStore* store);

}  // namespace kvfs::tools
