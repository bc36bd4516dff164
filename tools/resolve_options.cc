#include "tools/resolve_options.h"

#include <unistd.h>

#include <filesystem>
#include <string>
#include <system_error>
#include <utility>

namespace kvfs::tools {
namespace {

bool IsOtherFileThanProgram(const std::string& word) {
  std::error_code absent;
  const auto status = std::filesystem::status(word, absent);
  return exists(status) && (!is_regular_file(status) || access(word.c_str(), X_OK) != 0);
}

}  // namespace

void ResolveOptions::AddTo(CLI::App* command, const std::string& path_help) {
  path_ = command->add_option("PATH", flags_.path, path_help);
  // Not an option group: CLI11 would take an empty argument for the group's name.
  const auto add = [&](const char* name, ResolveChoice choice, const std::string& help) {
    choices_.emplace_back(command->add_flag(name)->description(help), choice);
  };
  add("--newest", ResolveChoice::kNewest,
      "Remove the conflict copies, unless one was edited or is the only version");
  add("--keep-both", ResolveChoice::kKeepBoth, "Keep the conflict copies as ordinary files");
  add("--keep", ResolveChoice::kKeep,
      "Give the file the content of PATH, and remove the conflict copies");
  add("--git", ResolveChoice::kGit,
      "Put the commits of all sides of the git repository PATH on branches, and reset its index");
  CLI::Option* const merge =
      command
          ->add_option("--merge", flags_.merge.command,
                       "Merge the versions line by line, or by running COMMAND MINE BASE THEIRS, "
                       "which must leave the result in MINE, as 'git merge-file' does")
          ->expected(0, 1)
          ->default_str(kLineMergeCommand)
          ->type_name("[COMMAND]");
  choices_.emplace_back(merge, ResolveChoice::kMerge);
  command
      ->add_flag("--markers", flags_.merge.allows_markers,
                 "With --merge and no command: write colliding lines between markers")
      ->needs(merge);
}

void ResolveOptions::AddPreviews(CLI::App* command) {
  CLI::Option* const diff =
      command->add_flag("--diff")->description("Only show how the versions of a file differ");
  choices_.emplace_back(diff, ResolveChoice::kDiff);
  CLI::Option* const print =
      command->add_flag("--print", flags_.merge.prints, "With --merge: only print the merged file")
          ->needs("--merge");
  command->add_flag("--dry-run,-n", flags_.dry_run, "Only show what would be done");
  command
      ->add_option("--plan", flags_.plan,
                   "Do nothing if a version has changed since `--dry-run --json` has printed this")
      ->type_name("PLAN");
  command->add_flag("--json", flags_.json, "Print JSON (see doc/reference/json.md)")
      ->excludes(diff, print);
}

Result<ResolveFlags> ResolveOptions::Parse() const {
  ResolveFlags flags = flags_;
  for (const auto& [option, choice] : choices_) {
    if (!option->empty() && std::exchange(flags.choice, choice) != ResolveChoice::kNone) {
      return Status::InvalidArgument(
          "pass exactly one of --newest, --keep-both, --keep, --git and --merge");
    }
  }
  // An unset shell variable must not apply the choice to the whole current directory.
  if (flags.choice != ResolveChoice::kNone && !path_->empty() && flags.path.empty()) {
    return Status::InvalidArgument("PATH is empty; `kvfs conflicts` lists the files");
  }
  flags.merge.keeps_path = flags.choice == ResolveChoice::kKeep;
  if (flags.choice == ResolveChoice::kMerge && flags.path.empty() &&
      flags.merge.command != kLineMergeCommand) {  // --merge has taken the only argument
    flags.path = std::exchange(flags.merge.command, kLineMergeCommand);
  }
  // With `--merge *.txt`, the shell would run the first file's name as a command.
  if (flags.choice == ResolveChoice::kMerge && flags.merge.command != kLineMergeCommand &&
      IsOtherFileThanProgram(flags.merge.command)) {
    return Status::InvalidArgument("--merge: " + flags.merge.command +
                                   " is not a command; pass one PATH, which may be a directory");
  }
  if (flags.merge.allows_markers && flags.merge.command != kLineMergeCommand) {
    return Status::InvalidArgument("--markers applies only to --merge without a command");
  }
  return flags;
}

}  // namespace kvfs::tools
