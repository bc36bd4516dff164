// The `kvfs` commands that the page can run, and how a request becomes their arguments. Pure.
#pragma once

#include <string>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::tools {

struct CommandRequest {
  std::string name;    // of a row of the table
  std::string path;    // absolute
  std::string value;   // a time, the id of a step, or the number of a machine
  std::string plan{};  // of the dry run that the user has confirmed
  bool is_dry_run = false;
};

struct PageCommand {
  std::vector<std::string> arguments;  // without the program
  bool makes_changes = false;
  bool prints_json = false;
  bool follows_symlink = false;  // at the end of the path
};

// Fails with kInvalidArgument for an unknown name, or a value or dry run that the command does not
// take. No part of the request can become an option.
Result<PageCommand> PageCommandFor(const CommandRequest& request);

}  // namespace kvfs::tools
