// Explains why no daemon answers at a place, and what would start one.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/common/os/mounts.h"

namespace kvfs::tools {

// Returns whether the directory holds a store or the socket of a daemon.
bool IsDataDirectory(const std::string& directory);

// Describes a mount whose daemon has died, with its latest crash.
std::string DeadMountText(const MountEntry& mount);

// Returns the kNotFound error for a canonical `directory` in which no daemon listens. It may be a
// data directory, a mount point that is not mounted, or neither.
Status NoDaemonError(const std::string& directory);

// Returns the error for a daemon that speaks another protocol version.
Status OtherVersionError(const std::string& directory, uint32_t version);

}  // namespace kvfs::tools
