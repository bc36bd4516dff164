// Tells the partition keys of the filesystem from those that are free for `kvfs-admin kv`. Pure.
#pragma once

#include "kvcore/base/bytes.h"

namespace kvfs::replication {

// Returns whether the filesystem or the cluster may keep items under `pk`. A key for `kvfs-admin
// kv` is refused exactly these, so every partition key that the filesystem gets must match: a
// capital letter, alone or with a 64-bit number.
bool IsFilesystemPk(ByteView pk);

}  // namespace kvfs::replication
