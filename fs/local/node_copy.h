// Copies and compares single inodes through a Vfs. Setting `stop` ends a call with EINTR.
#pragma once

#include "fs/local/vfs_tree.h"
#include "kvcore/env/stop_flag.h"

namespace kvfs::fs {

// Commits what programs have written to an open file, and returns its attributes after that. The
// result holds no lookup of its own.
Task<FsResult<HeldNode>> CommitBuffered(Vfs* vfs, HeldNode file);
// Returns the first `size` bytes of a file, or all if it has fewer.
Task<FsResult<Bytes>> ReadStart(Vfs* vfs, Ino file, uint64_t size);
Task<Errno> CopyContent(Vfs* vfs, const Attr* source, Ino copy, const env::StopFlag* stop);
// Copies owner, extended attributes, mode and times.
Task<Errno> CopyAttributes(Vfs* vfs, const Attr* source, Ino copy);
// Compares type and content. Any two directories are the same.
Task<FsResult<bool>> HaveSameContent(Vfs* vfs, const Attr* one, const Attr* other,
                                     const env::StopFlag* stop);

}  // namespace kvfs::fs
