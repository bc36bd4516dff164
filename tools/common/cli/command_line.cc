#include "tools/common/cli/command_line.h"

#include <algorithm>
#include <cstdio>
#include <string>
#include <vector>

#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/help.h"
#include "tools/common/cli/nearest.h"
#include "tools/common/cli/programs.h"
#include "tools/common/cli/terminal.h"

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

int Complain(const std::string& program, const std::string& what, const std::string& meant = "") {
  PrintError(program, what + (meant.empty() ? "" : "; did you mean '" + meant + "'?"));
  std::fprintf(stderr, "Run `%s --help` for usage.\n", program.c_str());
  return kExitFailed;
}

bool HasOptionBelow(const CLI::App& app, const std::string& option) {
  return std::ranges::any_of(app.get_subcommands(nullptr), [&](const CLI::App* command) {
    return command->get_option_no_throw(option) != nullptr || HasOptionBelow(*command, option);
  });
}

int RejectOption(const CLI::App& app, const std::string& program, const std::string& option) {
  if (!CommandNames(app).empty() && HasOptionBelow(app, option)) {
    return Complain(program, "option '" + option + "' must come after the command that takes it");
  }
  return Complain(program, "unknown option '" + option + "'",
                  NearestIfNear(option, OptionNames(app)));
}

int RejectCommand(const CLI::App& app, const std::string& program, const std::string& word) {
  const std::string other(app.get_parent() == nullptr ? ProgramWithCommand(word) : "");
  if (!other.empty()) {
    PrintError(program,
               "'" + word + "' is a command of " + other + "; run `" + other + " " + word + "`");
    return kExitFailed;
  }
  return Complain(program, "unknown command '" + word + "'",
                  NearestIfNear(word, CommandNames(app)));
}

// Checks the words up to the last command, and returns an exit code if one is wrong. CLI11 would
// only report that a command is missing.
std::optional<int> CheckCommands(const CLI::App& app, const std::vector<std::string>& words) {
  const CLI::App* at = &app;
  std::string program = app.get_name();
  for (size_t i = 0; i < words.size() && words[i] != "--" && !CommandNames(*at).empty(); ++i) {
    const std::string& word = words[i];
    if (word.starts_with('-')) {
      const std::string name = word.substr(0, word.find('='));
      const CLI::Option* option = at->get_option_no_throw(name);
      if (option == nullptr) {
        return RejectOption(*at, program, name);
      }
      if (name == word && !ValueName(*option).empty()) {
        ++i;  // skips the option's value
      }
      continue;
    }
    const auto found =
        at->get_subcommands([&](const CLI::App* command) { return command->get_name() == word; });
    if (found.empty()) {
      return RejectCommand(*at, program, word);
    }
    at = found.front();
    program += " " + word;
  }
  return std::nullopt;
}

// Turns "help [COMMAND...]" into "[COMMAND...] --help", and "version" into "--version".
void RewriteHelpAndVersion(std::vector<std::string>* words) {
  const auto is_help = [](const std::string& word) { return word == "--help" || word == "-h"; };
  if (!words->empty() && (words->front() == "help" || words->front() == "version") &&
      std::ranges::none_of(*words, is_help)) {
    words->push_back("--" + words->front());
    words->erase(words->begin());
  }
}

}  // namespace

std::optional<int> ParseCommandLine(CLI::App* app, int argc, const char* const* argv) {
  std::vector<std::string> words(argv + std::min(argc, 1), argv + argc);
  // Hidden, for tests/manual/test_advice.py: checks the other words and runs nothing.
  const bool only_parses = !words.empty() && words.front() == "--parse-only";
  if (only_parses) {
    words.erase(words.begin());
  }
  RewriteHelpAndVersion(&words);
  if (const auto code = CheckCommands(*app, words)) {
    return code;
  }
  try {
    app->parse(std::vector<std::string>(words.rbegin(), words.rend()));  // CLI11 reads backwards
    return only_parses ? std::optional<int>(kExitOk) : std::nullopt;
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) {
      return app->exit(error);  // --help, --version
    }
    const CLI::App* at = app;
    std::string program = app->get_name();
    while (!at->get_subcommands().empty() && !CommandNames(*at).empty()) {
      at = at->get_subcommands().back();
      program += " " + at->get_name();
    }
    if (const auto extras = app->remaining(/*recurse=*/true); !extras.empty()) {
      const std::string& word = extras.front();
      return word.starts_with("-") ? RejectOption(*at, program, word.substr(0, word.find('=')))
                                   : Complain(program, "unexpected argument '" + word + "'");
    }
    if (dynamic_cast<const CLI::ArgumentMismatch*>(&error) != nullptr) {
      const CLI::Option* last = at->get_option_no_throw(words.back());
      if (last != nullptr && last->nonpositional() && !ValueName(*last).empty()) {
        return Complain(program, "option '" + words.back() + "' needs a value");
      }
    }
    const bool lacks_command =
        !CommandNames(*at).empty() && dynamic_cast<const CLI::RequiredError*>(&error) != nullptr;
    return Complain(program, lacks_command ? "missing command" : error.what());
  }
}

}  // namespace kvfs::tools
