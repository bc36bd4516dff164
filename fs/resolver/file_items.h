// The items of a file, and how its links and extended attributes merge. Parts of planners; pure.
#pragma once

#include "fs/resolver/places.h"

namespace kvfs::fs::resolver {

// Everything of a file but its overlay blocks.
struct FileItems {
  ItemPointer record = nullptr;
  ItemPointer content = nullptr;
  const Items* links = nullptr;
  const Items* xattrs = nullptr;
};
Planned<FileItems> ReadFile(const Snapshot& snapshot, InodeRef ref);

// Makes `places` the file's links, each with an id of its own.
void PutLinks(InodeRef ref, const FileItems& items, Places* places, pb::Inode* record,
              ChangeSet* changes);

using Xattrs = std::vector<std::pair<Bytes, Bytes>>;  // names and values
// Keeps the latest value of each extended attribute, and returns them.
Xattrs MergeXattrs(InodeRef ref, const FileItems& items, bool drop_capability, pb::Inode* record,
                   ChangeSet* changes);

}  // namespace kvfs::fs::resolver
