// `kvfs leave`: replaces a mount by plain files, and takes its machine out of the cluster.
#pragma once

#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

struct LeaveFlags {
  std::string mountpoint;
  bool force = false;  // also if no other machine has all changes
};

// A failure leaves the filesystem mounted. After a kill, the same command goes on.
Status Leave(const LeaveFlags& flags);

}  // namespace kvfs::tools
