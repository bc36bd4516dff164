// Finds the second name of a moved directory. The two parents and the directory's record are merged
// one by one, so after a broken merge both entries can exist, and can even form a cycle.
#pragma once

#include "fs/model/inode_store.h"

namespace kvfs::fs {

// Whether `inode` is a directory whose record names another place than `name` in `parent`, and
// entries lead from the root to that place. Hiding `name` then hides nothing below it.
// Reads nothing if the record names this place. Returns false if a read fails.
Task<bool> IsReachableElsewhere(client::Client* client, const LoadedInode* inode, Ino parent,
                                Bytes name);

}  // namespace kvfs::fs
