// The help of `kvfs` itself, which fits a screen. `kvfs help all` lists every command.
#pragma once

#include <CLI/CLI.hpp>

namespace kvfs::tools {

// Makes --help list only the everyday commands. Call it after the last command was added.
void UseShortHelp(CLI::App* app);

// Prints all commands if the words are `help all`, and returns whether they were.
bool AnswerHelpAll(const CLI::App& app, int argc, const char* const* argv);

}  // namespace kvfs::tools
