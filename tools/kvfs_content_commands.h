// The command line of the `kvfs` commands that choose which content is on this machine.
#pragma once

#include <CLI/CLI.hpp>

#include "tools/admin/commands/files/cache_commands.h"
#include "tools/admin/commands/files/local_commands.h"
#include "tools/command_actions.h"

namespace kvfs::tools {

class ContentCommands {
 public:
  // Adds the commands to `app`, whose options then point into this object.
  explicit ContentCommands(CLI::App* app);
  ContentCommands(const ContentCommands&) = delete;
  ContentCommands& operator=(const ContentCommands&) = delete;

  // Runs the command that was given, if it is one of these, and returns its exit code.
  std::optional<int> Run() const { return RunGivenCommand(actions_); }

 private:
  void AddCache(CLI::App* app);
  void AddLocal(CLI::App* app);
  void AddOnPaths(CLI::App* command, admin::CacheRequest::Action action);

  CacheFlags cache_;
  std::string size_;
  LocalFlags local_;
  CommandActions actions_;
};

}  // namespace kvfs::tools
