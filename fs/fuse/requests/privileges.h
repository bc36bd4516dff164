// Keeps setuid files, file capabilities and devices from lending rights to the wrong user.
//
// The user of a mount that maps ids owns files that belong to another account elsewhere, perhaps to
// root. Such a mount therefore creates none of the three, and disarms a file before changing it.
#pragma once

#include "fs/fuse/requests/fuse_server.h"

namespace kvfs::fs {

// Clears setuid and setgid. Call it before changing content, so that changed content never runs
// with the owner's rights. The kernel says when, except in fallocate and copy_file_range, where it
// applies to all callers but root.
Task<Errno> DropSetIds(FuseServer* server, Ino ino, Credentials who);

// Returns `mode`, which includes the file type, without the bits that this mount may not store.
uint32_t StorableMode(const IdMap& ids, uint32_t mode);
// Fails with EPERM for a device on a mount that maps ids.
Errno CheckFileType(const IdMap& ids, uint32_t mode);

// Prepares a change of content or permissions on a mount that maps ids: fails as CheckFileType(),
// or removes the file's setuid and setgid bits and its capabilities. Returns the file type.
Task<FsResult<uint32_t>> Disarm(FuseServer* server, Ino ino, Credentials who);

}  // namespace kvfs::fs
