// Tests whether the kernel lets the daemon raise the cached size of a file.
//
// No notification sets the size, but one that stores bytes in the page cache first extends the file
// to them. The byte must not arrive: it could land in a page that a write is about to send. So its
// address is null, and the kernel fails with EFAULT once it has raised the size. Linux documents
// none of this, so the mount tries it on a file that exists only in the kernel's cache.
#pragma once

#include <string>

#include "fs/fuse/kernel/libfuse.h"
#include "fs/model/types.h"

namespace kvfs::fs {

inline constexpr Ino kGrowProbeIno = Ino{1} << 62;  // above all stored inodes
inline constexpr char kGrowProbeByte = 'k';         // the file's content

// Returns the probe file's name in the root directory. It is random, and never listed.
const std::string& GrowProbeName();
// Returns the reply to a lookup of that name.
fuse_entry_param GrowProbeEntry();

// Returns whether a store without its byte raises the size and leaves cached bytes intact. Fails if
// the probe file cannot be opened. Blocks while the mount serves the probe's requests.
FsResult<bool> ProbeGrowFile(int device, const std::string& mountpoint);

}  // namespace kvfs::fs
