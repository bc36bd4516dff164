// Runs a command that names no folder on each of the user's folders.
#pragma once

#include <functional>
#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

using FolderCommand = std::function<Result<int>(const std::string& folder)>;

enum class Folders { kAll, kLocalFirst };

// Runs `command` on `named` alone, unless that is empty and there are several mounts, none of which
// has the working directory. Returns the worst exit code. `name` is for messages.
Result<int> OnEveryFolder(const std::string& name, const std::string& named, Folders wanted,
                          const FolderCommand& command);

}  // namespace kvfs::tools
