// `kvfs sync`: waits until the other machines have the changes of a local-first mount.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {

struct SyncFlags {
  std::string mountpoint;      // empty: the only kvfs mount
  double timeout_seconds = 0;  // 0: no limit
  bool json = false;
};

// Returns kExitOk if every machine has the changes, and kExitProblems if one lacks some.
Result<int> SyncCommand(const SyncFlags& flags);

// Waits as that command does, and returns what the other machines then lack.
Result<admin::JournalStatus> SendChanges(const std::string& data_directory);

// For `kvfs umount`: gives the reachable machines a few seconds, and returns a message about the
// changes that other machines still lack. It is empty if there are none, and for other mounts.
std::string DescribeUnsentChanges(const std::string& data_directory);

}  // namespace kvfs::tools
