// The part of fsck that a client of a cluster does: names, inodes, and whether the chunks of each
// file exist. The nodes check their own stores.
#pragma once

#include "fs/fsck/fsck.h"

namespace kvfs::fs {

enum class ClusterRepair : uint8_t {
  kNone,
  kInUse,  // only what is safe while mounts change the tree: inode numbers and references
  kIdle,   // also names and counts
};

// `progress` may be null.
Task<FsResult<FsckReport>> CheckClusterFilesystem(client::Client* client, env::Env env,
                                                  ClusterRepair repair, FsckProgress* progress);

}  // namespace kvfs::fs
