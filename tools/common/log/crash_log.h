// The recent crashes of a mount's daemon. Its supervisor records them in the data directory, where
// `kvfs status` can read them even while no daemon runs.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::tools {

struct Crash {
  int64_t time_millis = 0;  // since the epoch
  int signal = 0;
};

// Returns the crashes of the last 24 hours, oldest first; at most the latest 100.
std::vector<Crash> RecentCrashes(const std::string& data_directory);

// Returns one sentence about the crashes, of which there must be at least one.
std::string CrashesText(const std::vector<Crash>& crashes);

// Durably adds a crash at the present time.
Status RecordCrash(const std::string& data_directory, int signal);

}  // namespace kvfs::tools
