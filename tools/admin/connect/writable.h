// Lets a command refuse a read-only mount before it asks a question or starts to work.
#pragma once

#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

// Returns kReadOnly if the folder is mounted read-only, by an option or by its invitation.
Status CheckMountIsWritable(const std::string& mountpoint);

}  // namespace kvfs::tools
