#include "tools/kvfs_content_commands.h"

#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/terminal.h"
#include "tools/mount_daemon/options/mount_options.h"

namespace kvfs::tools {
namespace {

constexpr char kJsonHelp[] = "Print JSON (see doc/reference/json.md)";

constexpr char kCacheFooter[] = R"(Examples:
  kvfs cache --size 20G   # keep all names, and 20 GiB of content
  kvfs cache --size all   # fetch everything, and be a full copy again

A thin machine fetches content when it is read. At least one machine must
stay full.

Exit codes: 0 success, 1 failure.)";

constexpr char kPinFooter[] = R"(Example:
  kvfs pin ~/kvfs/projects && kvfs sync   # before going offline
  kvfs unpin ~/kvfs/projects
  kvfs evict ~/kvfs/projects

A pin applies to this machine, covers later files, and does not count
towards the size of the cache. Only content that a full machine has
confirmed is evicted.

Exit codes: 0 success, 1 failure.)";

constexpr char kMissingFooter[] =
    R"(These files have a name, but no reachable machine has all of their content.
Run it on a full machine. Paths are relative to the mount point. See
doc/guides/lost-machines.md.

Exit codes: 0 there are none, 1 failure, 2 there are some.)";

constexpr char kLocalFooter[] = R"(Example:
  printf '%s\n' node_modules/ target/ '*.swp' > ~/kvfs/.kvfsignore
  kvfs local list
  kvfs local take ~/kvfs/project/target
  kvfs local clean ~/kvfs/project

New names that match a line of .kvfsignore stay on their machine. The syntax
is that of .gitignore, and any directory can have one. Saving a file never
changes whether it is shared; take and share do.
A .stignore, in the syntax of Syncthing, keeps more on this machine alone.

Exit codes: 0 success, 1 failure, 2 list found errors in an ignore list.)";

}  // namespace

ContentCommands::ContentCommands(CLI::App* app) {
  AddCache(app);
  AddOnPaths(app->add_subcommand("pin", "Keep files on a thin machine, for offline use"),
             admin::CacheRequest::PIN);
  AddOnPaths(app->add_subcommand("unpin", "Remove pins"), admin::CacheRequest::UNPIN);
  AddOnPaths(app->add_subcommand("evict", "Free the space that files take on a thin machine"),
             admin::CacheRequest::EVICT);
  AddLocal(app);
}

void ContentCommands::AddLocal(CLI::App* app) {
  CLI::App* const local =
      app->add_subcommand("local", "List, move or delete the files that ignore lists keep here");
  local->require_subcommand(1)->footer(kLocalFooter);
  CLI::App* const list =
      local->add_subcommand("list", "List the machine-local names, with their sizes");
  list->add_option("PATH", local_.path,
                   "Only those at and below it (default: the only kvfs mount)");
  CLI::App* const clean = local->add_subcommand("clean", "Delete machine-local names for good");
  clean->add_option("PATH", local_.path, "Delete those at and below it")->required();
  clean->add_flag("--yes,-y", local_.yes, "Do not ask for confirmation on a terminal");
  clean->add_flag("--dry-run,-n", local_.dry_run, "Only show what would be deleted");
  for (CLI::App* const command : {list, clean}) {
    command->add_flag("--stranded", local_.only_stranded,
                      "Only those whose directory another machine has removed");
    command->add_flag("--json", local_.json, kJsonHelp);
    actions_[command] = [this, removes = command == clean] {
      return removes ? LocalCleanCommand(local_) : LocalListCommand(local_);
    };
  }
  CLI::App* const take =
      local->add_subcommand("take", "Keep a shared path here only; the other machines lose it");
  CLI::App* const share = local->add_subcommand("share", "Share a machine-local path");
  take->add_flag("--yes", local_.yes, "Do not ask for confirmation on a terminal");
  for (CLI::App* const command : {take, share}) {
    command->add_option("PATH", local_.path, "File or directory on a local-first mount")
        ->required();
    command->add_flag("--dry-run", local_.dry_run, "Only say what would move");
    command->add_flag("--json", local_.json, kJsonHelp);
    actions_[command] = [this, takes = command == take] { return LocalMoveCommand(local_, takes); };
  }
}

void ContentCommands::AddCache(CLI::App* app) {
  CLI::App* const command =
      app->add_subcommand("cache", "Show or set how much content this machine keeps");
  command->add_option("MOUNTPOINT", cache_.mountpoint,
                      "Mount point of the filesystem (default: the only kvfs mount)");
  const CLI::Option* const size =
      command->add_option("--size", size_, "New size of the cache, or all")->type_name("SIZE");
  command->add_flag("--json", cache_.json, kJsonHelp);
  actions_[command->footer(kCacheFooter)] = [this, size]() -> Result<int> {
    if (size->count() > 0) {
      KVFS_ASSIGN_OR_RETURN(cache_.limit_bytes, ParseCacheSize(size_));
    }
    return CacheCommand(cache_);
  };

  CLI::App* const missing = app->add_subcommand("missing", "List the files without content");
  missing->add_option("MOUNTPOINT", cache_.mountpoint,
                      "Mount point of the filesystem (default: the only kvfs mount)");
  missing->add_flag("--json", cache_.json, kJsonHelp);
  actions_[missing->footer(kMissingFooter)] = [this] { return MissingCommand(cache_); };
}

void ContentCommands::AddOnPaths(CLI::App* command, admin::CacheRequest::Action action) {
  command->add_option("PATH", cache_.paths, "Files or directories on a kvfs mount")->required();
  command->add_flag("--json", cache_.json, kJsonHelp);
  actions_[command->footer(kPinFooter)] = [this, action] {
    return CachePathsCommand(action, cache_);
  };
}

}  // namespace kvfs::tools
