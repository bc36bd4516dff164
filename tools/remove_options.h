// The options that `kvfs remove` and `kvfs-admin remove` share.
#pragma once

#include <CLI/CLI.hpp>

#include "tools/admin/commands/cluster/remove_command.h"

namespace kvfs::tools {

inline void AddRemoveOptions(CLI::App* command, RemoveFlags* flags) {
  command->add_option("MACHINE", flags->machine, "Name or id of the machine")->required();
  command->add_flag("--force", flags->force, "Also if it is running, as a stolen one may be");
  command->add_flag("--undo", flags->undo, "Let a removed machine in again")->excludes("--force");
}

}  // namespace kvfs::tools
