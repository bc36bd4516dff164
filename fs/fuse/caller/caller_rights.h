// Reads from /proc what a FUSE request does not say about its caller: groups and capabilities.
#pragma once

#include <optional>

#include "fs/fuse/caller/id_map.h"
#include "fs/model/types.h"

namespace kvfs::fs {

// Returns nullopt if /proc does not show the thread, or shows another user than the request, as
// when overlayfs or the NFS server acts for someone else.
std::optional<CallerRights> ReadCallerRights(const Credentials& who, const IdMap& ids);

}  // namespace kvfs::fs
