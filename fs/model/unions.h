// Follows the links between directories of one name that a derived tree shows as one *union*
// (doc/design/local-first.md). What names a directory by its inode, such as history, needs them.
#pragma once

#include <vector>

#include "fs/model/inode_store.h"

namespace kvfs::fs {

// Returns the directory that lists the entries of `directory`, which is usually that one itself.
Task<FsResult<Ino>> UnionOf(client::Client* client, Ino directory);
// Returns all directories whose entries `directory` lists, beginning with itself.
Task<FsResult<std::vector<Ino>>> MembersOf(client::Client* client, Ino directory);

}  // namespace kvfs::fs
