// Decides which versions of one inode's content stay. Part of the file planner; pure.
#pragma once

#include "fs/resolver/snapshot.h"

namespace kvfs::fs::resolver {

// Takes from `merged` the versions that need no copy: those that are equal, add nothing or can be
// joined. That may change the winner. Returns the contents that the inode no longer has.
Planned<std::vector<pb::Inode>> ReduceContents(const Snapshot& snapshot, MergedInode* merged);

}  // namespace kvfs::fs::resolver
