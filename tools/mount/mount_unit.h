// The text that `kvfs enable` adds to the systemd unit kvfs@.service. Pure.
#pragma once

#include <string>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::tools {

// What it takes to repeat a mount. All paths are absolute.
struct MountRecipe {
  std::string program;
  std::string mountpoint;
  std::string data_directory;
  std::string peers;               // as for --peers; empty if the data directory holds a store
  std::vector<std::string> words;  // mount options
};

// Returns the command that makes the mount, or replaces it if it exists.
std::vector<std::string> MountCommandLine(const MountRecipe& recipe);

// Returns a drop-in file that runs that command. Fails with kInvalidArgument if the file would
// hold a secret, or characters that systemd does not read.
Result<std::string> FormatDropIn(const MountRecipe& recipe);

}  // namespace kvfs::tools
