#include "tools/kvfs_upkeep_commands.h"

#include "tools/admin/commands/files/resolve_command.h"
#include "tools/admin/commands/monitoring/space_command.h"
#include "tools/common/cli/members.h"
#include "tools/mount/every_folder.h"

namespace kvfs::tools {
namespace {

constexpr char kUpkeepJsonHelp[] = "Print JSON (see doc/reference/json.md)";

constexpr char kResolveFooter[] = R"(Examples:
  kvfs resolve ~/kvfs                   # look at each, and choose
  kvfs resolve ~/kvfs --merge           # all that can be merged
  kvfs resolve ~/kvfs/plan.txt --keep

On a directory the choice applies wherever it can, and the rest is listed.
Without a choice the command asks on a terminal, and otherwise only lists.

Exit codes: 0 no conflict is left there, 1 failure, 2 some are left.)";

constexpr char kSpaceFooter[] =
    R"(The parts add up to what du finds in the data directory. Below each part are
its largest items, each as the command that frees it. The command itself
frees nothing. A deleted file moves to the history first.)";

}  // namespace

UpkeepCommands::UpkeepCommands(CLI::App* app) {
  flags_.cluster = kDefaultCluster;
  AddConflicts(app);
  CLI::App* const space =
      app->add_subcommand("space", "Show what takes the disk, and what frees it");
  space->add_option("MOUNTPOINT", path_,
                    "Any path on the mount (default: the current kvfs mount, or else all)");
  space->add_flag("--json", flags_.json, kUpkeepJsonHelp);
  actions_[space->footer(kSpaceFooter)] = [this] {
    return OnEveryFolder({.name = "space", .named = path_, .json = flags_.json},
                         [this](const std::string& one) { return SpaceCommand(one, flags_.json); });
  };
  AddCare(app);
}

void UpkeepCommands::AddConflicts(CLI::App* app) {
  CLI::App* const conflicts =
      app->add_subcommand("conflicts", "List the files that two machines changed at once");
  conflicts->add_option(
      "PATH", path_, "Only those at and below it (default: the current kvfs mount, or else all)");
  conflicts->add_option("--limit", limit_, "List the oldest N (default: 1000)")
      ->check(CLI::Range(1, 1000).description(""))
      ->type_name("N");
  conflicts->add_flag("--json", flags_.json, kUpkeepJsonHelp);
  actions_[conflicts->footer("`kvfs resolve` settles them.")] = [this] {
    return OnEveryFolder(
        {.name = "conflicts", .named = path_, .json = flags_.json},
        [this](const std::string& one) { return ConflictItemsCommand(one, limit_, flags_.json); });
  };

  CLI::App* const resolve =
      app->add_subcommand("resolve", "Settle conflicts: keep one version or both, or merge");
  resolve_.AddTo(resolve, "File, conflict copy or directory (default: .)");
  resolve_.AddPreviews(resolve);
  actions_[resolve->footer(kResolveFooter)] = [this]() -> Result<int> {
    KVFS_ASSIGN_OR_RETURN(ResolveFlags flags, resolve_.Parse());
    if (flags.path.empty()) {
      flags.path = ".";
    }
    return ResolveCommand(flags);
  };
}

void UpkeepCommands::AddCare(CLI::App* app) {
  const CareCommands::Adder add = [&](const std::string& name, const std::string& about,
                                      const auto& define) {
    CLI::App* const command = app->add_subcommand(name, about);
    actions_[command] = define(command);
    command->add_flag("--json", flags_.json, kUpkeepJsonHelp);
  };
  care_.AddBackups(add);
  care_.AddKeyCommands(add);
  care_.AddScrub(add);
  for (const char* const name : {"rotate-key", "scrub"}) {
    app->get_subcommand(name)->add_option(
        "DIR", flags_.store, "Mount point or data directory (default: the current or only mount)");
  }
}

}  // namespace kvfs::tools
