#include "tools/mount/mount_unit.h"

#include "tools/common/cli/printable.h"
#include "tools/mount_daemon/options/option_words.h"

namespace kvfs::tools {
namespace {

// Escapes the `special` characters as systemd.syntax(7) and systemd.unit(5) require.
std::string EscapeForUnit(std::string_view text, std::string_view special) {
  std::string escaped;
  for (const char c : text) {
    if (special.contains(c)) {
      escaped += c == '"' ? '\\' : c;
    }
    escaped += c;
  }
  return escaped;
}

}  // namespace

std::vector<std::string> MountCommandLine(const MountRecipe& recipe) {
  std::vector<std::string> command{recipe.program, "mount", "--replace", "--data",
                                   recipe.data_directory};
  if (!recipe.peers.empty()) {
    command.insert(command.end(), {"--peers", recipe.peers});
  }
  if (!recipe.words.empty()) {
    command.insert(command.end(), {"-o", JoinOptionList(recipe.words)});
  }
  command.push_back(recipe.mountpoint);
  return command;
}

Result<std::string> FormatDropIn(const MountRecipe& recipe) {
  for (const std::string& word : recipe.words) {
    if (OptionName(word) == "encryption_key_command") {
      return Status::InvalidArgument(
          "the encryption key command of " + recipe.mountpoint +
          " may contain a secret or ask for one, so it is not saved; mount with --encryption-key "
          "FILE, or set up the unit by hand (doc/operations/clients.md)");
    }
  }
  std::string command;
  for (const std::string& argument : MountCommandLine(recipe)) {
    if (Printable(argument) != argument) {
      return Status::InvalidArgument("a systemd unit cannot hold '" + argument +
                                     "'; use UTF-8 without control characters");
    }
    command += (command.empty() ? "\"" : " \"") + EscapeForUnit(argument, "%$\\\"") + '"';
  }
  std::string text = "# Written by `kvfs enable`, and removed by `kvfs disable`.\n[Unit]\n";
  text += "RequiresMountsFor=\"" + EscapeForUnit(recipe.data_directory, "%\\\"") + "\"\n";
  if (recipe.peers.empty()) {  // without its disk, the mount would create an empty store
    text += "AssertPathExists=" + EscapeForUnit(recipe.data_directory, "%") + "/FORMAT\n";
  }
  return text + "\n[Service]\nExecStart=\nExecStart=" + command + "\n";
}

}  // namespace kvfs::tools
