// The node of a mount whose machine is one too (`kvfs mount --listen`): what it is started with.
#pragma once

#include "fs/model/types.h"
#include "tools/kvfsd/node_service.h"
#include "tools/mount_daemon/options/mount_checks.h"
#include "tools/mount_daemon/options/mount_options.h"

namespace kvfs::tools {

// REQUIRES: options.listen is not empty.
NodeServiceOptions OwnNodeOptions(const MountPlaces& places, const MountOptions& options);

// Returns the ids under which the files of the mount's user are stored.
fs::Credentials StoredOwner(const MountOptions& options);

}  // namespace kvfs::tools
