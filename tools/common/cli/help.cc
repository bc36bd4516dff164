#include "tools/common/cli/help.h"

#include <algorithm>
#include <vector>

namespace kvfs::tools {
namespace {

constexpr size_t kColumns = 80;
constexpr size_t kNameColumns = 24;  // longer names have a line of their own

// `text` in lines that fit, from column `indent` on, where the first line is already.
std::string Wrapped(const std::string& text, size_t indent) {
  std::string out;
  size_t column = indent;
  for (size_t begin = 0; begin < text.size();) {
    const size_t end = std::min(text.find_first_of(" \n", begin), text.size());
    const size_t size = end - begin;
    if (column > indent && column + 1 + size > kColumns) {
      out += "\n" + std::string(indent, ' ');
      column = indent;
    }
    if (column > indent) {
      out += " ";
      ++column;
    }
    out += text.substr(begin, size);
    column += size;
    begin = end + 1;
  }
  return out + "\n";
}

std::string NameOf(const CLI::Option& option) {
  if (option.get_positional()) {
    return option.get_name(true, false);
  }
  std::string names;
  for (const std::string& name : option.get_snames()) {
    names += (names.empty() ? "-" : ", -") + name;
  }
  for (const std::string& name : option.get_lnames()) {
    names += (names.empty() ? "--" : ", --") + name;
  }
  const std::string value = ValueName(option);
  return names + (value.empty() ? "" : " " + value);
}

std::string Usage(const CLI::App& app, const std::string& name) {
  std::string out = "Usage: " + name + " [OPTIONS]";
  for (const CLI::Option* option : app.get_options()) {
    if (option->get_positional()) {
      const std::string word =
          option->get_name(true, false) + (option->get_expected_max() > 1 ? "..." : "");
      out += " " + (option->get_required() ? word : "[" + word + "]");
    }
  }
  const auto has_name = [](const CLI::App* sub) { return !sub->get_name().empty(); };
  const auto commands = app.get_subcommands(has_name);
  return out + (commands.empty() ? "" : " COMMAND ...") + "\n";
}

// Those of one group after the other, in the order in which they were added.
std::string Options(const CLI::App& app) {
  std::string out;
  const auto is_positional = [](const CLI::Option* option) { return option->get_positional(); };
  for (const CLI::Option* option : app.get_options(is_positional)) {
    out += HelpLine(NameOf(*option), option->get_description());
  }
  out = out.empty() ? "" : "\n" + out;
  // An option that must be one of several stands in an app without a name.
  for (const CLI::App* part : app.get_subcommands(nullptr)) {
    if (part->get_name().empty()) {
      out += "\nExactly one of:\n";
      const auto is_own = [&](const CLI::Option* option) { return option != part->get_help_ptr(); };
      for (const CLI::Option* option : part->get_options(is_own)) {
        out += HelpLine(NameOf(*option), option->get_description());
      }
    }
  }
  for (const std::string& group : app.get_groups()) {
    std::string lines;
    for (const CLI::Option* option : app.get_options()) {
      if (option->get_group() == group && !option->get_positional()) {
        lines += HelpLine(NameOf(*option), option->get_description());
      }
    }
    out += group.empty() || lines.empty() ? "" : "\n" + group + ":\n" + lines;
  }
  return out;
}

// Returns the description of a command, followed by the names of its subcommands.
std::string Summary(const CLI::App& command) {
  std::string names;
  for (const CLI::App* below : command.get_subcommands(nullptr)) {
    if (!below->get_name().empty()) {
      names += (names.empty() ? "" : ", ") + below->get_name();
    }
  }
  return command.get_description() + (names.empty() ? "" : " (" + names + ")");
}

std::string Commands(const CLI::App& app) {
  std::vector<std::string> groups;
  for (const CLI::App* command : app.get_subcommands(nullptr)) {
    if (!command->get_name().empty() &&
        std::find(groups.begin(), groups.end(), command->get_group()) == groups.end()) {
      groups.push_back(command->get_group());
    }
  }
  std::string out;
  for (const std::string& group : groups) {
    out += "\n" + (group == "Subcommands" ? "Commands" : group) + ":\n";
    for (const CLI::App* command : app.get_subcommands(nullptr)) {
      if (!command->get_name().empty() && command->get_group() == group) {
        out += HelpLine(command->get_name(), Summary(*command));
      }
    }
  }
  return out;
}

}  // namespace

std::string HelpLine(const std::string& name, const std::string& about) {
  std::string begin = "  " + Wrapped(name, 2);
  begin.pop_back();
  const bool fits = begin.size() + 2 <= kNameColumns;
  return begin +
         (fits ? std::string(kNameColumns - begin.size(), ' ')
               : "\n" + std::string(kNameColumns, ' ')) +
         Wrapped(about, kNameColumns);
}

std::string HelpFormatter::make_help(const CLI::App* app, std::string name,
                                     CLI::AppFormatMode /*mode*/) const {
  const std::string footer = app->get_footer();
  return Wrapped(app->get_description(), 0) + Usage(*app, name) + Commands(*app) + Options(*app) +
         (footer.empty() ? "" : "\n" + footer + "\n");
}

std::string ValueName(const CLI::Option& option) {
  if (option.get_items_expected_max() == 0) {
    return "";
  }
  const std::string type = option.get_type_name();
  const bool is_number = type == "UINT" || type == "INT" || type == "FLOAT";
  return is_number ? "N" : type.empty() || type == "TEXT" ? "VALUE" : type;
}

}  // namespace kvfs::tools
