// What the command lines of all programs have in common.
#pragma once

#include <CLI/CLI.hpp>
#include <optional>

namespace kvfs::tools {

// Reads the command line. An exit code, if the program is to end with it: --help and --version have
// been answered, or what is wrong has been said on standard error, with what was probably meant.
std::optional<int> ParseCommandLine(CLI::App* app, int argc, const char* const* argv);

}  // namespace kvfs::tools
