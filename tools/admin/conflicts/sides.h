// The commands that give a directory whole, as each side of its conflicts had it. Pure.
#pragma once

#include <string>
#include <vector>

#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {

// Returns one command for each directory and machine. A git repository counts as one directory.
std::vector<std::string> SideCommands(const admin::ConflictsResponse& all,
                                      const std::string& mountpoint);

// Returns the working tree of a git directory, or a bare repository itself. The root is empty.
std::string TopOfRepository(std::string git_directory);

}  // namespace kvfs::tools
