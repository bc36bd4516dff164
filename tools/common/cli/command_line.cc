#include "tools/common/cli/command_line.h"

#include <algorithm>
#include <cstdio>
#include <string>
#include <vector>

#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/help.h"
#include "tools/common/cli/nearest.h"

namespace kvfs::tools {
namespace {

std::vector<std::string> CommandNames(const CLI::App& app) {
  std::vector<std::string> names;
  for (const CLI::App* command : app.get_subcommands(nullptr)) {
    if (!command->get_name().empty()) {  // else a group of options
      names.push_back(command->get_name());
    }
  }
  return names;
}

std::vector<std::string> OptionNames(const CLI::App& app) {
  std::vector<std::string> names;
  for (const CLI::Option* option : app.get_options()) {
    for (const std::string& name : option->get_lnames()) {
      names.push_back("--" + name);
    }
  }
  for (const CLI::App* part : app.get_subcommands(nullptr)) {
    if (part->get_name().empty()) {
      const auto more = OptionNames(*part);
      names.insert(names.end(), more.begin(), more.end());
    }
  }
  return names;
}

int Complain(const std::string& program, const std::string& what, const std::string& meant) {
  std::fprintf(stderr, "%s: %s%s\n`%s --help` tells more.\n", program.c_str(), what.c_str(),
               meant.empty() ? "" : ("; is '" + meant + "' meant?").c_str(), program.c_str());
  return kExitFailed;
}

}  // namespace

std::optional<int> ParseCommandLine(CLI::App* app, int argc, const char* const* argv) {
  // CLI11 only says that a command is missing when it does not know the one that was given.
  const CLI::App* at = app;
  std::string program = app->get_name();
  for (int i = 1; i < argc && !CommandNames(*at).empty() && argv[i][0] != '-'; ++i) {
    const auto is_meant = [&](const CLI::App* command) { return command->check_name(argv[i]); };
    const auto found = at->get_subcommands(nullptr);
    const auto next = std::find_if(found.begin(), found.end(), is_meant);
    if (next == found.end()) {
      return Complain(program, "unknown command '" + std::string(argv[i]) + "'",
                      NearestIfNear(argv[i], CommandNames(*at)));
    }
    at = *next;
    program += " " + at->get_name();
  }
  try {
    app->parse(argc, argv);
    return std::nullopt;
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) {
      return app->exit(error);  // --help, --version
    }
    // The command may have come after an option.
    at = app;
    program = app->get_name();
    while (!at->get_subcommands().empty()) {
      at = at->get_subcommands().back();
      program += " " + at->get_name();
    }
    if (const auto extras = app->remaining(/*recurse=*/true); !extras.empty()) {
      const std::string& word = extras.front();
      return word.starts_with("-")
                 ? Complain(program, "there is no option '" + word + "'",
                            NearestIfNear(word.substr(0, word.find('=')), OptionNames(*at)))
                 : Complain(program, "'" + word + "' is one word too many", "");
    }
    const bool lacks_command = !CommandNames(*at).empty();
    return Complain(program, lacks_command ? "which command?" : error.what(), "");
  }
}

}  // namespace kvfs::tools
