// The functions behind a group of `kvfs` commands.
#pragma once

#include <CLI/CLI.hpp>
#include <functional>
#include <map>
#include <optional>

#include "kvcore/base/status.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/terminal.h"

namespace kvfs::tools {

using CommandActions = std::map<CLI::App*, std::function<Result<int>()>>;

// Runs the command that was given, if it is one of these, and returns its exit code.
inline std::optional<int> RunGivenCommand(const CommandActions& actions) {
  for (const auto& [command, run] : actions) {
    if (command->parsed()) {
      const Result<int> done = run();
      if (!done.ok()) {
        const CLI::App* const parent = command->get_parent();
        PrintError("kvfs " + (parent->get_parent() != nullptr ? parent : command)->get_name(),
                   done.status().message());
      }
      return done.ok() ? *done : kExitFailed;
    }
  }
  return std::nullopt;
}

}  // namespace kvfs::tools
