// An encrypted home is unlocked at login. A lingering service manager starts at boot, finds no
// units there, and does not look again.
#pragma once

#include <string>

#include "tools/common/os/mounts.h"

namespace kvfs::tools {

// Returns what keeps `path` locked until the user logs in, such as "ecryptfs", or nothing. The
// path need not exist.
std::string EncryptionUntilLogin(const std::string& path);
// The same for all files of a mount. Pure.
std::string EncryptionOfMount(const MountEntry& mount);

}  // namespace kvfs::tools
