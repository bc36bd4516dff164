// `kvfs space`: what takes the disk, and what frees it.
#pragma once

#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

// `path` is any path on the mount, or empty for the default one. Returns the exit code.
Result<int> SpaceCommand(const std::string& path, bool json);

}  // namespace kvfs::tools
