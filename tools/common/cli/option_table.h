// A program's table of options. Parsing, configuration files and the help read it, and the man
// pages and completions are made from the help.
#pragma once

#include <CLI/CLI.hpp>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::tools {

// Stores an option's value. An error need not name the option.
using OptionSetter = std::function<Status(std::string_view value)>;

struct OptionRow {
  std::string_view name;
  std::string_view value_name;  // such as HOST:PORT; empty for a switch
  OptionSetter set;
  std::string_view help;      // if empty, the row shares the help of the next one
  bool is_remembered = true;  // may stand in mount.conf
};

struct OptionGroup {
  std::string_view title;
  std::vector<OptionRow> rows;
};
using OptionTable = std::vector<OptionGroup>;

// Returns a setter that stores the Result of `parse`.
template <typename T, typename Parser>
OptionSetter SetParsed(T* to, Parser parse) {
  return [to, parse](std::string_view value) -> Status {
    KVFS_ASSIGN_OR_RETURN(*to, parse(value));
    return Status::Ok();
  };
}
// Refuses an empty value.
OptionSetter SetText(std::string* to);
OptionSetter SetSwitch(bool* to, bool is_on = true);

// What the command line says for an option.
struct FlagValue {
  std::string text;
  bool is_on = false;  // of a switch

  bool is_given() const { return is_on || !text.empty(); }
};
using FlagValues = std::map<std::string, FlagValue, std::less<>>;  // by the rows' names

// Returns "--node-id" for "node_id".
std::string FlagOf(const OptionRow& row);
// Adds a flag for each row. `command` then points into `values`.
void AddFlags(const OptionGroup& group, CLI::App* command, FlagValues* values);
// Returns the help of options that are written NAME=VALUE.
std::string HelpOfWords(const OptionGroup& group);

}  // namespace kvfs::tools
