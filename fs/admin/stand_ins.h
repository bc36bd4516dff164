// Stand-ins: history takes no moment of a file that is still being written, but a backup must have
// it. So each such file is cloned into an inode without a name, which the moment does have.
#pragma once

#include <map>

#include "fs/history/entries/items.h"
#include "fs/mount/vfs.h"

namespace kvfs::fs {

struct StandIn {
  pb::Inode record;  // of the file, with the size of the clone
  history::Xattrs xattrs;
  InodeRef clone;
};
using StandIns = std::map<Ino, StandIn>;  // by their files

// The clones last while `use` runs, and in the moments that it takes.
Task<FsResult<StandIns>> WithStandIns(client::Client* client, Vfs* vfs,
                                      std::function<Task<Errno>()> use);

}  // namespace kvfs::fs
