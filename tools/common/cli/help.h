// What --help prints: lines that fit 80 columns, values by their names, commands in groups.
#pragma once

#include <CLI/CLI.hpp>
#include <string>

namespace kvfs::tools {

// Options whose group is empty are accepted and not shown; footers are printed as they are.
class HelpFormatter final : public CLI::FormatterBase {
 public:
  std::string make_help(const CLI::App* app, std::string name,
                        CLI::AppFormatMode mode) const override;
};

// Returns the entry of one option or command.
std::string HelpLine(const std::string& name, const std::string& about);

// What stands for the value of an option: "HOST:PORT", or VALUE. Empty: it takes none.
std::string ValueName(const CLI::Option& option);

}  // namespace kvfs::tools
