#include "tools/common/cli/option_table.h"

#include <algorithm>
#include <cassert>

#include "tools/common/cli/help.h"

namespace kvfs::tools {

OptionSetter SetText(std::string* to) {
  return [to](std::string_view value) {
    *to = value;
    return value.empty() ? Status::InvalidArgument("a value is missing") : Status::Ok();
  };
}

OptionSetter SetSwitch(bool* to, bool is_on) {
  return [to, is_on](std::string_view /*value*/) {
    *to = is_on;
    return Status::Ok();
  };
}

std::string FlagOf(const OptionRow& row) {
  std::string flag = "--" + std::string(row.name);
  std::ranges::replace(flag, '_', '-');
  return flag;
}

void AddFlags(const OptionGroup& group, CLI::App* command, FlagValues* values) {
  for (const OptionRow& row : group.rows) {
    FlagValue& value = (*values)[std::string(row.name)];
    const std::string help(row.help);
    CLI::Option* const flag = row.value_name.empty()
                                  ? command->add_flag(FlagOf(row), value.is_on, help)
                                  : command->add_option(FlagOf(row), value.text, help)
                                        ->type_name(std::string(row.value_name));
    flag->group(std::string(group.title));
  }
}

std::string HelpOfWords(const OptionGroup& group) {
  std::string help = std::string(group.title) + ":\n";
  std::string names;
  for (const OptionRow& row : group.rows) {
    names += (names.empty() ? "" : ", ") + std::string(row.name) +
             (row.value_name.empty() ? "" : "=") + std::string(row.value_name);
    if (!row.help.empty()) {
      help += HelpLine(std::exchange(names, ""), std::string(row.help));
    }
  }
  assert(names.empty());  // else the last rows have no help
  return help;
}

}  // namespace kvfs::tools
