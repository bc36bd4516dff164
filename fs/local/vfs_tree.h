// The daemon's own walks through a Vfs, which count lookups as the kernel does.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "fs/mount/vfs.h"

namespace kvfs::fs {

// The attributes of an inode, which stays known to the Vfs until the last copy is destroyed.
using HeldNode = std::shared_ptr<const Attr>;

// Takes over the lookup that a reply has counted.
Task<FsResult<HeldNode>> HoldNode(Vfs* vfs, Task<FsResult<NodeReply>> reply);
// Returns at most `limit` entries in the order of their cookies, without "." and "..".
Task<FsResult<std::vector<DirEntry>>> ListEntries(Vfs* vfs, Ino directory, size_t limit = SIZE_MAX);

struct TreeEntry {
  Ino parent = 0;
  Bytes name;
  HeldNode node;
};
using TreeVisitor = std::function<Task<Errno>(const TreeEntry* entry)>;
// Visits the entry and all below it, each directory after its children, until one visit fails.
// `top`, unless it is null, is taken for what the entry leads to.
Task<Errno> WalkTree(Vfs* vfs, Ino parent, Bytes name, const TreeVisitor* visit,
                     HeldNode top = nullptr);
Task<Errno> RemoveEntry(Vfs* vfs, const TreeEntry* entry);
Task<Errno> RemoveTreeAt(Vfs* vfs, Ino parent, Bytes name);

}  // namespace kvfs::fs
