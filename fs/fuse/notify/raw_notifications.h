// Notifications that are written to /dev/fuse directly, because libfuse cannot send them or does so
// differently from version to version. ENOENT means that the kernel has nothing cached.
#pragma once

#include <cstdint>
#include <span>

#include "fs/model/types.h"

namespace kvfs::fs {

// Makes the kernel look the name up again before its next use. A kernel that cannot expire an entry
// invalidates it, whereas a current libfuse would send such a kernel nothing.
Errno ExpireEntry(int device, Ino directory, const Bytes& name);

// Evicts those of the inodes that nothing uses. Fails with EINVAL before Linux 6.18.
Errno PruneInodes(int device, std::span<const Ino> inodes);

// Stores `*byte` at `offset` in the page cache. With a null `byte` it fails with EFAULT, but see
// grow_probe.h.
Errno StoreByte(int device, Ino ino, uint64_t offset, const char* byte);

}  // namespace kvfs::fs
