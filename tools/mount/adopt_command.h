// `kvfs adopt` and `kvfs join --adopt`: turn an existing folder into a mount with the same files.
#pragma once

#include "tools/mount/join_command.h"

namespace kvfs::tools {

// Joins if `flags` has a token; otherwise only its mount point, data directory and options count.
// The folder is not changed until its copy is verified. After a failure or a kill, the same command
// goes on.
Status Adopt(const JoinFlags& flags);

}  // namespace kvfs::tools
