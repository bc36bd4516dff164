// What a program's command line says of itself in other forms than --help: a manual page, and
// completion for bash and zsh. Made from the CLI::App, so they cannot differ from --help. The build
// asks the programs for them (packaging/CMakeLists.txt). Pure but for DescribeItself.
#pragma once

#include <CLI/CLI.hpp>
#include <string>
#include <vector>

namespace kvfs::tools {

struct ManualFacts {
  int section = 1;
  std::string version;
  std::string see_also;                     // "kvfs(1), kvfsd(8)"
  std::vector<std::string> option_words{};  // that may follow -o, such as "ro" and "cache="
};

std::string ManualPage(const CLI::App& app, const ManualFacts& facts);
std::string BashCompletion(const CLI::App& app, const std::vector<std::string>& option_words = {});
std::string ZshCompletion(const CLI::App& app, const std::vector<std::string>& option_words = {});

// `PROGRAM --describe man|bash|zsh` prints one of them. False: the command line is another one.
bool DescribeItself(const CLI::App& app, const ManualFacts& facts, int argc,
                    const char* const* argv);

}  // namespace kvfs::tools
