// `kvfs mount`: checks, then serves in the foreground or in the background.
#pragma once

#include "kvcore/base/status.h"
#include "tools/mount_daemon/options/mount_options.h"

namespace kvfs::tools {

struct MountMode {
  bool foreground = false;
  bool replace = false;  // a mount of the same data directory at that place is unmounted first
};

// Returns when the mount answers (in the background), or when it has ended (in the foreground).
Status Mount(const std::string& mountpoint, const MountOptions& options, MountMode mode);

}  // namespace kvfs::tools
