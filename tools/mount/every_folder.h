// Runs a command that names no folder on each of the user's folders.
#pragma once

#include <functional>
#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

using FolderCommand = std::function<Result<int>(const std::string& folder)>;

enum class Folders { kAll, kLocalFirst };

struct FolderRun {
  std::string name;   // of the command, for messages
  std::string named;  // the user's path; may be empty
  Folders wanted = Folders::kAll;
  bool json = false;  // the command prints one object
};

// Runs `command` on `run.named` alone, unless that is empty and there are several mounts, none of
// which has the working directory. Returns the worst exit code.
Result<int> OnEveryFolder(const FolderRun& run, const FolderCommand& command);

}  // namespace kvfs::tools
