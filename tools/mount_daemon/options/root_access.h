// Whether root can enter a user's mount, as a backup of the home needs to.
#pragma once

#include "tools/mount_daemon/options/mount_options.h"

namespace kvfs::tools {

// Returns whether /etc/fuse.conf lets users open their mounts to others.
bool SystemAllowsOthers();

// Returns whether a mount by this process needs FUSE's allow_root, and may have it.
bool GetsAllowRoot(const MountOptions& options);

}  // namespace kvfs::tools
