// Paths, for commands that name files by them: "/a/b" from the root of the filesystem. The kernel
// asks by inode and name, never like this. Functions; no state.
#pragma once

#include <string>

#include "fs/model/inode_store.h"
#include "fs/model/types.h"
#include "fs/names/namespace.h"
#include "kvcore/base/task.h"
#include "kvcore/api/client.h"

namespace kvfs::fs {

// What the path leads to; symbolic links are not followed. ENOENT, ENOTDIR.
Task<FsResult<InodeRef>> FindPath(Namespace* names, Bytes path);

// Where a directory is; begins with "?" where its ancestors cannot be followed up to the root.
Task<FsResult<std::string>> PathOfDirectory(client::Client* client, Ino directory);

// Returns the path of a file's only or first name, or nothing if it has none.
Task<FsResult<std::string>> PathOfFile(client::Client* client, const LoadedInode* file);

}  // namespace kvfs::fs
