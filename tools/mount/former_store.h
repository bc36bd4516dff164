// A store with files of its own cannot become a replica of another cluster. `kvfs join` sets it
// aside, and imports its files into the new mount.
#pragma once

#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "tools/mount_daemon/options/mount_checks.h"

namespace kvfs::tools {

// Returns the path to which the data directory is moved.
std::string FormerStoreOf(const std::string& data_directory);
// Returns the same, and fails if it cannot be moved there. Changes nothing.
Result<std::string> PlaceForFormerStore(const std::string& data_directory);

// Runs `kvfs mount` in a process of its own, because a daemon cannot be forked from one that has
// had threads.
Status RunMountCommand(const MountPlaces& places, const std::vector<std::string>& words);

// Imports the files of the store at `former` into `mountpoint`. `is_node`: it is a cluster of one.
// Leaves the store in place, with its snapshots and trash.
Status MergeFormerStore(const std::string& former, bool is_node, const std::string& mountpoint,
                        std::vector<std::string> words);

}  // namespace kvfs::tools
