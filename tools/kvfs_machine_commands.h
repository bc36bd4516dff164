// The command line of the `kvfs` commands that concern the other machines.
#pragma once

#include <CLI/CLI.hpp>

#include "tools/admin/commands/cluster/remove_command.h"
#include "tools/command_actions.h"
#include "tools/page/ui_command.h"

namespace kvfs::tools {

class MachineCommands {
 public:
  // Adds the commands to `app`, whose options then point into this object.
  explicit MachineCommands(CLI::App* app);
  MachineCommands(const MachineCommands&) = delete;
  MachineCommands& operator=(const MachineCommands&) = delete;

  std::optional<int> Run() const { return RunGivenCommand(actions_); }

 private:
  AdminFlags flags_;
  RemoveFlags remove_;
  bool removes_everywhere_ = false;
  bool prints_key_options_ = false;
  std::string server_;
  UiFlags ui_;
  CommandActions actions_;
};

}  // namespace kvfs::tools
