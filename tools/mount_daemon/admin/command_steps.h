// Says to which step the changes belong that a command has the daemon make.
#pragma once

#include <cstdint>

#include "fs/fuse/caller/caller_steps.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::tools {

// `pid` is the command's process. Returns no step for a request that changes no file.
Step StepOfCommand(fs::CallerSteps* steps, const ops::AdminRequest& request, uint32_t pid);

}  // namespace kvfs::tools
