// Whether two directories can become one, and with which permissions. Parts of planners; pure.
#pragma once

#include "fs/resolver/snapshot.h"

namespace kvfs::fs::resolver {

// Returns false for files, snapshots, and directories whose quota, subtree or privacy would be
// lost.
Planned<bool> CanUnite(const Snapshot& snapshot, const pb::Inode& from, const pb::Inode& to);

// Takes from `to` the permissions that `from` does not grant. Changes nothing if there are none.
Blocker RestrictTo(const Snapshot& snapshot, const pb::Inode& from, LoadedInode to,
                   ChangeSet* changes);

}  // namespace kvfs::fs::resolver
