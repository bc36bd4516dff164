// The command line of the `kvfs` commands that settle conflicts and look after the store.
#pragma once

#include <CLI/CLI.hpp>
#include <cstdint>
#include <optional>
#include <string>

#include "tools/admin/connect/admin_flags.h"
#include "tools/care_commands.h"
#include "tools/command_actions.h"
#include "tools/resolve_options.h"

namespace kvfs::tools {

class UpkeepCommands {
 public:
  // Adds the commands to `app`, whose options then point into this object.
  explicit UpkeepCommands(CLI::App* app);

  // Runs the command that was given, if it is one of these, and returns its exit code.
  std::optional<int> Run() const { return RunGivenCommand(actions_); }

 private:
  void AddConflicts(CLI::App* app);
  void AddCare(CLI::App* app);

  AdminFlags flags_;
  CareCommands care_{&flags_};
  ResolveOptions resolve_;
  std::string path_;
  uint32_t limit_ = 1000;
  CommandActions actions_;
};

}  // namespace kvfs::tools
