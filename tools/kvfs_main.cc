// kvfs: mounts and unmounts.
#include <unistd.h>

#include <algorithm>
#include <string>
#include <vector>

#include "tools/admin/commands/files/copy_commands.h"
#include "tools/admin/commands/files/history_commands.h"
#include "tools/admin/commands/files/sync_command.h"
#include "tools/admin/commands/monitoring/status_command.h"
#include "tools/admin/connect/locate.h"
#include "tools/cluster/token.h"
#include "tools/common/cli/command_line.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/help.h"
#include "tools/common/cli/members.h"
#include "tools/common/cli/self_description.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/cli/version.h"
#include "tools/import/import_command.h"
#include "tools/kvfs_content_commands.h"
#include "tools/kvfs_help.h"
#include "tools/kvfs_machine_commands.h"
#include "tools/kvfs_upkeep_commands.h"
#include "tools/kvfs_vault_commands.h"
#include "tools/mount/adopt_command.h"
#include "tools/mount_daemon/pause.h"
#include "tools/mount/enable_command.h"
#include "tools/mount/every_folder.h"
#include "tools/mount/invite_command.h"
#include "tools/mount/join_command.h"
#include "tools/mount/leave_command.h"
#include "tools/mount/mount_command.h"
#include "tools/mount_daemon/options/mount_option_table.h"
#include "tools/mount_daemon/options/mount_options.h"
#include "tools/mount_daemon/options/option_words.h"
#include "tools/mount/rebuild_command.h"
#include "tools/mount/tokens_command.h"
#include "tools/mount/umount.h"

namespace kvfs::tools {
namespace {

constexpr char kAnyPathHelp[] =
    "Any path on the mount (default: the current or the only kvfs mount)";

constexpr char kEveryFolderHelp[] =
    "Any path on the mount (default: the current kvfs mount, or else all)";

constexpr char kFooter[] = R"(Examples:
  kvfs mount ~/kvfs                           # standalone filesystem
  kvfs adopt ~/Documents                      # the same, from a folder
  kvfs mount --peers 10.0.0.1:7101 /mnt/team  # filesystem of a cluster
  kvfs invite ~/kvfs                          # prints a token, and then
  kvfs join TOKEN ~/kvfs                      # on another machine
  kvfs enable ~/kvfs                          # also after a reboot
  kvfs status
  kvfs rewind ~/kvfs/notes --at '10 minutes ago'
  kvfs umount ~/kvfs

Run `kvfs COMMAND --help` for the options of a command. Clusters of servers
are administered with kvfs-admin.)";

constexpr char kMountFooter[] = R"(
Examples:
  kvfs mount ~/kvfs
  kvfs mount -o trash=7 --capacity 100G --data /srv/kvfs /mnt/files
  kvfs mount --peers 10.0.0.1:7101,10.0.0.2:7101 --cluster team /mnt
  kvfs mount --listen 10.0.0.4:7101 --join 10.0.0.1:7101 --insecure /mnt

The command returns when the mount is ready. The daemon logs to kvfs.log
in the data directory and is restarted if it crashes. A SIZE is written
like 4096, 512M, 1.5GiB or 2TB.

Exit codes: 0 success, 1 failure.)";

constexpr char kUmountFooter[] =
    R"(The command returns when the daemon has flushed all data and exited. If
the mount is in use, it fails and lists the processes that use it. It also
fails if buffered writes cannot be stored. For a local_first mount it
reports the changes that other machines still lack.

With --force, those processes get errors, and the daemon is killed if it
has not finished flushing after 10 seconds. Writes that no successful
close or fsync has followed may be lost.

Exit codes: 0 success, 1 failure.)";

constexpr char kEnableFooter[] =
    R"(The command sets up a systemd unit that repeats this mount, with its
present options, at every boot. It remounts through that unit, so the mount
must not be in use. For a user other than root it also turns on lingering
(see loginctl(1)), so that the mount needs no login. With an encrypted home,
the mount starts at login instead.

Exit codes: 0 success, 1 failure.)";

constexpr char kDisableFooter[] =
    R"(The command undoes `kvfs enable`. It does not unmount, and leaves lingering
on, because other services may need it.

Exit codes: 0 success, 1 failure.)";

constexpr char kInviteFooter[] = R"(Example:
  kvfs invite ~/kvfs | ssh laptop kvfs join - kvfs

Only the token goes to standard output. It works once, and gives access
to all files, so pass it on like a password.

The first invitation of a standalone mount creates its keys and remounts it
as a local-first mount that listens for other machines. The mount must not
be in use then, and this cannot be undone. Its options are remembered for
later mounts, except the encryption key. `kvfs enable` mounts it at boot.
It also turns on seven days of `kvfs history`, unless a period was set.

Exit codes: 0 success, 1 failure.)";

constexpr char kJoinFooter[] =
    R"(The command mounts the filesystem, local-first and with encrypted
connections, and shows progress until this machine has its copy. Ctrl-C ends
only the waiting. Afterwards `kvfs mount MOUNTPOINT` is enough: options given
with -o are remembered, except the encryption key. Where systemd runs, the
command also does what `kvfs enable` does.

Exit codes: 0 success, 1 failure.)";

constexpr char kAdoptFooter[] = R"(Examples:
  kvfs adopt ~/Documents
  kvfs join TOKEN ~/Documents --adopt   # on the next machine

The command imports the folder into a new store, verifies the copy, renames
the folder to FOLDER.before-kvfs, and mounts in its place. Until then the
folder is only read. After an interruption, run the command again.
What a .stignore or .kvfsignore matches stays on this machine. Where systemd
runs, the command also does what `kvfs enable` does. `kvfs leave` is the way
back.

Exit codes: 0 success, 1 failure.)";

constexpr char kRebuildFooter[] = R"(Example:
  kvfs rebuild ~/Documents

Use it when `kvfs status` or `kvfs mount` reports a damaged store. Another
machine must be on. The command copies the readable content and unsent changes
into a new store, mounts that, and gets the rest from the other machines.
Machine-local files stay; the history of shared files begins anew. The old
store is kept in the subdirectory `damaged` of the data directory.

--local copies the readable machine-local files into a new store, and needs no
other machine. Their history begins anew, and `local.damaged` is the old store.

Exit codes: 0 success, 1 failure.)";

constexpr char kLeaveFooter[] = R"(Example:
  kvfs leave ~/Documents

The command sends this machine's changes, copies all files out of the mount,
removes the machine from the others' lists, and puts the files in the mount's
place. The other machines keep theirs. The store is kept until you delete it.
After an interruption, run the command again. With --force, a thin machine
that reaches no other keeps the files that it has, and lists the rest.

Exit codes: 0 success, 1 failure.)";

constexpr char kSyncFooter[] =
    R"(The command writes buffered data, then waits until every reachable machine
has the changes that were made before it started. Run it before you take
the machine offline.

Exit codes: 0 all machines have the changes, 1 failure, 2 a machine lacks
some, because it is unreachable or the time-out has passed.)";

constexpr char kStatusFooter[] =
    R"(The command shows each machine and what it lacks, the space, conflicts, and
the problems that need you. For a local-first mount, a machine that is off
is no problem. It also reports the daemon's crashes of the last 24 hours.

Exit codes: 0 no problem, 1 failure, 2 there is a warning.)";

constexpr char kTokensFooter[] = R"(Example:
  kvfs tokens --revoke all

Only the machine that printed a token knows it, so run the command there.

Exit codes: 0 success, 1 failure.)";

constexpr char kPauseFooter[] = R"(Example:
  kvfs pause ~/kvfs   # on a metered link, and later
  kvfs resume ~/kvfs

A paused mount works as it does offline, and stays paused after a restart.

Exit codes: 0 success, 1 failure.)";

constexpr char kCloneFooter[] = R"(Example:
  kvfs clone ~/kvfs/project ~/kvfs/project-before-the-upgrade

A clone copies no file content, so it needs space only for metadata. It
preserves owners, permissions, times, extended attributes, holes and hard
links within the tree. Writes to this mount wait until it is complete.
Ctrl-C cancels it and removes the partial copy. Only root and the user
who mounted the filesystem can clone.

Exit codes: 0 success, 1 failure, 2 cloned, but other mounts changed the
tree meanwhile, so the files may be from different points in time.)";

constexpr char kSnapshotFooter[] = R"(Examples:
  kvfs snapshot ~/kvfs before-the-upgrade
  kvfs snapshot --list ~/kvfs
  cp ~/kvfs/.snapshots/before-the-upgrade/notes.txt ~/kvfs/
  kvfs snapshot --remove ~/kvfs before-the-upgrade

A snapshot is a read-only clone at MOUNTPOINT/.snapshots/NAME. The exit
codes are those of `kvfs clone`.)";

constexpr char kHistoryFooter[] = R"(Examples:
  kvfs history ~/kvfs/notes.txt
  kvfs history ~/kvfs/notes.txt --diff --at 'yesterday 14:00'
  kvfs history --keep 30d ~/kvfs

Each line is a step: what one command or program changed without a pause. The
newest comes first. Pass its id to --id, here or in `kvfs rewind`, for the
version just before it. Only root and the user who mounted the filesystem can
use its history.

Exit codes: 0 success, 1 failure; with --diff, also 1 if the file differs.)";

constexpr char kRewindFooter[] = R"(Examples:
  kvfs rewind ~/kvfs/project --at '10 minutes ago' --dry-run
  kvfs rewind ~/kvfs/project --at '2026-03-01 14:00' --to ~/kvfs/old
  kvfs rewind ~/kvfs/project --at 2h --as laptop --to ~/kvfs/theirs

The command brings back the tree that this machine showed at that time: it
restores what was deleted or changed since, and removes what was created. On
a terminal it asks before it removes or replaces a file. It prints the line that
undoes it. It refuses to replace a database that is in use. After Ctrl-C, a
second run continues.

Exit codes: 0 success, 1 failure, 2 some files were not restored.)";

constexpr char kUndoFooter[] = R"(Example:
  rm -r ~/kvfs/project
  kvfs undo ~/kvfs

The command takes back the last step at and below PATH: what one command or
program changed without a pause of 2 s. It passes over appended lines, lock
files and saves that changed nothing. On a terminal it shows its plan and asks
first. A file that has other changes too stays as it is. A second undo goes
further back, and each prints the line that redoes its step.

Exit codes: 0 success, 1 failure, 2 some changes were not undone.)";

constexpr char kImportFooter[] = R"(Examples:
  kvfs import --dry-run ~/Documents ~/kvfs/Documents
  kvfs import ~/Documents ~/kvfs/Documents

Copies what is in SOURCE into DESTINATION, with owners, modes, times, links
and extended attributes. SOURCE is only read. Equal files are left alone, so
an interrupted import can be run again. A file that differs is kept beside
the other as a conflict copy. Where both sides have an entry, group and
others keep only the permissions that both gave them.

Exit codes: 0 success, also with conflicts; 1 failure; 2 some files were
left out.)";

Result<int> ExitCodeOf(const Status& status) {
  KVFS_RETURN_IF_ERROR(status);
  return kExitOk;
}

struct MountFlags {
  std::string mountpoint;
  std::string peers;
  FlagValues words;  // the flags that stand for options of -o
  std::vector<std::string> lists;
  MountMode mode;
  Caller caller = Caller::kUser;
};

Status ParseFlags(const MountFlags& flags, MountOptions* options) {
  if (!flags.peers.empty()) {
    Result<std::vector<NodeAddress>> peers = ParsePeers(flags.peers);
    if (!peers.ok()) {
      return peers.error().Annotate("--peers");
    }
    UsePeers(std::move(*peers), options);
  }
  for (const std::string& list : flags.lists) {
    KVFS_RETURN_IF_ERROR(ParseMountOptions(list, options));
  }
  if (flags.words.at("join").is_given()) {  // the flag replaces the option
    options->join.clear();
    std::erase_if(options->words, [](const auto& word) { return OptionName(word) == "join"; });
  }
  for (const OptionGroup& group : MountFlagTable(options)) {
    for (const OptionRow& row : group.rows) {
      const std::string name(row.name);
      if (const FlagValue& flag = flags.words.at(name); flag.is_given()) {
        const std::string word = flag.is_on ? name : name + "=" + flag.text;
        KVFS_RETURN_IF_ERROR(ParseMountOption(word, options).Annotate(FlagOf(row)));
      }
    }
  }
  if (!options->listen.empty()) {
    UseOwnNode(options->listen, options);
  }
  return Status::Ok();
}

Result<int> RunMount(const MountFlags& flags) {
  MountOptions options{.caller = flags.caller};
  KVFS_RETURN_IF_ERROR(ParseFlags(flags, &options));
  return ExitCodeOf(Mount(flags.mountpoint, options, flags.mode));
}

CLI::App* AddMountCommand(CLI::App* app, MountFlags* flags) {
  CLI::App* mount = app->add_subcommand("mount", "Mount a filesystem, creating it on first use");
  mount->add_option("MOUNTPOINT", flags->mountpoint, "Empty directory to mount on")->required();
  mount->add_option("-o", flags->lists, "Mount options; see below")
      ->allow_extra_args(false)
      ->type_name("OPTION,...");
  mount->add_flag("--foreground,-f", flags->mode.foreground,
                  "Stay in the foreground, log to standard error, and unmount on Ctrl-C");
  mount->add_flag("--replace", flags->mode.replace,
                  "If this filesystem is mounted there already, unmount it first");
  // Hidden: for mount.kvfs and for other commands.
  const auto set_caller = [flags](const std::string& caller) {
    flags->caller = caller == "fstab" ? Caller::kFstab : Caller::kCommand;
  };
  mount->add_option_function<std::string>("--caller", set_caller)->group("");
  MountOptions unused;
  for (const OptionGroup& group : MountFlagTable(&unused)) {
    AddFlags(group, mount, &flags->words);
  }
  mount
      ->add_option("--peers", flags->peers,
                   "Mount a cluster as a client, through any of these nodes; the data directory "
                   "then holds only the log and runtime files")
      ->type_name("HOST:PORT,...")
      ->group("Cluster options");
  return mount->footer(MountWordsHelp() + kMountFooter);
}

CLI::App* AddOnMountpoint(CLI::App* command, const char* footer, std::string* mountpoint) {
  command->add_option("MOUNTPOINT", *mountpoint, "Mount point of the filesystem")->required();
  return command->footer(footer);
}

void AddMachineOptions(CLI::App* command, std::string* name, std::string* listen,
                       std::string* advertise) {
  command->add_option("--name", *name, "Name of this machine (default: its host name)")
      ->type_name("NAME");
  command
      ->add_option("--listen", *listen,
                   "Address to listen on (default: all, with the first free port from 7101)")
      ->type_name("HOST:PORT");
  command
      ->add_option("--advertise", *advertise,
                   "Address that other machines connect to, such as a forwarded port (default: "
                   "this machine's current one)")
      ->type_name("HOST:PORT");
}

CLI::App* AddStatusCommand(CLI::App* app, AdminFlags* flags, bool* watch) {
  CLI::App* status = app->add_subcommand("status", "Show whether the machines are up to date");
  status->add_option("MOUNTPOINT", flags->store, kEveryFolderHelp);
  status->add_flag("--watch", *watch, "Refresh every two seconds");
  status->add_flag("--json", flags->json, "Print JSON (see doc/reference/json.md)");
  return status->footer(kStatusFooter);
}

CLI::App* AddTokensCommand(CLI::App* app, TokensFlags* flags) {
  CLI::App* tokens = app->add_subcommand("tokens", "List or revoke the unused tokens of `invite`");
  tokens->add_option("MOUNTPOINT", flags->mountpoint, kAnyPathHelp);
  tokens
      ->add_option_function<std::string>(
          "--revoke", [flags](const std::string& text) { flags->revoke = text; },
          "Revoke a token, given whole or by its id, or `all`")
      ->type_name("ID");
  tokens->add_flag("--json", flags->json, "Print JSON (see doc/reference/json.md)");
  return tokens->footer(kTokensFooter);
}

CLI::App* AddPauseCommand(CLI::App* app, const char* name, const char* summary,
                          std::string* mountpoint, std::string* reason) {
  CLI::App* command = app->add_subcommand(name, summary);
  command
      ->add_option("--reason", *reason,
                   "For programs: leave alone a pause that has another reason, or none")
      ->type_name("WORD");
  command->add_option("MOUNTPOINT", *mountpoint, kEveryFolderHelp);
  return command->footer(kPauseFooter);
}

CLI::App* AddInviteCommand(CLI::App* app, InviteFlags* flags) {
  CLI::App* invite =
      app->add_subcommand("invite", "Print a token with which another machine can join");
  invite->add_option("MOUNTPOINT", flags->mountpoint,
                     "Mount point of the filesystem (default: the current or the only kvfs mount)");
  invite
      ->add_option("--expires", flags->lifetime_seconds,
                   "Time for which the token is valid, such as 90s, 10m or 2d (default: 1h)")
      ->transform(CLI::AsNumberWithUnit(std::map<std::string, uint32_t>{
                                            {"s", 1}, {"m", 60}, {"h", 3600}, {"d", 86'400}})
                      .description(""))
      ->check(CLI::Range(1, 30 * 86'400).description(""))
      ->type_name("TIME");
  invite->add_flag("--read-only", flags->is_read_only,
                   "The new machine gets every change, but can make none");
  AddMachineOptions(invite, &flags->name, &flags->listen, &flags->advertise);
  invite->footer(kInviteFooter);
  return invite;
}

void AddFolderOptions(CLI::App* command, JoinFlags* flags) {
  command
      ->add_option("--data", flags->data,
                   "Data directory (default: a new one on the folder's own filesystem)")
      ->type_name("DIR");
  const auto set_key = [flags](const std::string& file) {
    flags->option_lists.push_back(JoinOptionList({"encryption_key=" + file}));
  };
  command
      ->add_option_function<std::string>("--encryption-key", set_key,
                                         "Encrypt the data directory with the key in this file")
      ->type_name("FILE");
  command->add_flag("--dry-run,-n", flags->dry_run,
                    "Only show what adopting the folder would do with its files");
  command->add_flag_callback(
      "--no-enable", [flags] { flags->enables = false; }, "Do not mount the folder at boot");
  const auto add_lists = [flags](const std::vector<std::string>& lists) {
    flags->option_lists.insert(flags->option_lists.end(), lists.begin(), lists.end());
  };
  command
      ->add_option_function<std::vector<std::string>>("-o", add_lists,
                                                      "Mount options; see `kvfs mount --help`")
      ->allow_extra_args(false)
      ->type_name("OPTION,...");
}

CLI::App* AddJoinCommand(CLI::App* app, JoinFlags* flags, bool* adopts) {
  CLI::App* join = app->add_subcommand("join", "Get another machine's folder here, with its token");
  join->add_option("TOKEN", flags->token,
                   "Output of `kvfs invite`; - or none reads it from standard input")
      ->required();
  join->add_option("MOUNTPOINT", flags->mountpoint, "Empty directory; created if missing");
  join->add_flag("--adopt", *adopts, "MOUNTPOINT has files; merge them in, as `kvfs adopt` does");
  join->add_option_function<std::string>(
          "--cache", [flags](const std::string& size) { flags->cache = size; },
          "Keep all names but only this much content, and fetch the rest when it is read (default: "
          "keep everything)")
      ->type_name("SIZE");
  AddMachineOptions(join, &flags->name, &flags->listen, &flags->advertise);
  join->add_option("--tunnel", flags->tunnel,
                   "Reach the others through this SSH server, as `kvfs tunnel` does")
      ->type_name("USER@HOST");
  AddFolderOptions(join, flags);
  join->footer(kJoinFooter);
  return join;
}

CLI::App* AddAdoptCommand(CLI::App* app, JoinFlags* flags) {
  CLI::App* adopt = app->add_subcommand("adopt", "Start to keep a folder that you have in sync");
  adopt->add_option("FOLDER", flags->mountpoint, "Directory with your files")->required();
  AddFolderOptions(adopt, flags);
  return adopt->footer(kAdoptFooter);
}

CLI::App* AddLeaveCommand(CLI::App* app, LeaveFlags* flags) {
  CLI::App* leave = app->add_subcommand("leave", "Stop using kvfs here, and keep plain files");
  leave->add_flag("--force", flags->force,
                  "Leave even if no other machine has all changes and content");
  return AddOnMountpoint(leave, kLeaveFooter, &flags->mountpoint);
}

CLI::App* AddRebuildCommand(CLI::App* app, RebuildFlags* flags) {
  CLI::App* rebuild =
      app->add_subcommand("rebuild", "Replace a damaged store from another machine");
  rebuild->add_option("--data", flags->data, "Data directory (default: the folder's own)")
      ->type_name("DIR");
  rebuild->add_option("-o", flags->option_lists, "Mount options; see `kvfs mount --help`")
      ->allow_extra_args(false)
      ->type_name("OPTION,...");
  rebuild->add_flag("--local", flags->local, "Rebuild the store of the machine-local files instead");
  return AddOnMountpoint(rebuild, kRebuildFooter, &flags->mountpoint);
}

CLI::App* AddImportCommand(CLI::App* app, ImportFlags* flags) {
  CLI::App* command = app->add_subcommand("import", "Copy an existing directory into a mount");
  command->add_option("SOURCE", flags->source, "Directory to read")->required();
  command
      ->add_option("DESTINATION", flags->destination,
                   "Directory on a kvfs mount; created if missing")
      ->required();
  command->add_flag("--dry-run,-n", flags->dry_run, "Only show what would be done");
  command->add_flag("--json", flags->json, "Print JSON (see doc/reference/json.md)");
  command->footer(kImportFooter);
  return command;
}

CLI::Option* AddTimeOption(CLI::App* command, HistoryFlags* flags) {
  const auto set = [flags](const std::string& text) { flags->at = text; };
  return command
      ->add_option_function<std::string>(
          "--at", set, "A time such as 2h, '10 minutes ago', 'monday 14:00' or ISO 8601")
      ->type_name("TIME");
}

CLI::Option* AddStepOption(CLI::App* command, HistoryFlags* flags, const std::string& help) {
  const auto set = [flags](const std::string& text) { flags->id = text; };
  return command->add_option_function<std::string>("--id", set, help)->type_name("ID");
}

void AddPlanOptions(CLI::App* command, HistoryFlags* flags) {
  command->add_flag("--yes,-y", flags->yes, "Do not ask on a terminal");
  command->add_flag("--dry-run,-n", flags->dry_run, "Only show what would be done");
  command
      ->add_option_function<std::string>(
          "--plan", [flags](const std::string& text) { flags->plan = text; },
          "Do nothing if more would be removed or replaced than `--dry-run --json` has shown")
      ->type_name("PLAN");
  command->add_flag("--json", flags->json, "Print JSON (see doc/reference/json.md)");
}

CLI::App* AddHistoryCommand(CLI::App* app, HistoryFlags* flags) {
  CLI::App* command = app->add_subcommand("history", "List the changes, and get at earlier versions");
  CLI::Option* path =
      command->add_option("PATH", flags->path,
                          "File or directory, also a deleted one (default: the current directory)");
  command->add_option("--limit", flags->limit, "List the latest N steps or versions (default: 100)")
      ->check(CLI::Range(1, 100'000).description(""))
      ->type_name("N");
  CLI::Option* at = AddTimeOption(command, flags);
  CLI::Option* id = AddStepOption(command, flags, "The version just before this step")->excludes(at);
  CLI::Option* print = command->add_flag("--print", flags->print, "Print the file as it was");
  command->add_flag("--diff", flags->diff, "Show how the file has changed since")->excludes(print);
  command->add_flag("--versions", flags->versions, "List each earlier version, instead of steps");
  CLI::Option* keep = command
                          ->add_option_function<std::string>(
                              "--keep", [flags](const std::string& text) { flags->keep = text; },
                              "Set the period for the whole filesystem, such as 30d, or off")
                          ->type_name("PERIOD")
                          ->excludes(at, id);
  command->add_flag("--purge", flags->purge, "Forget the history of PATH for good")
      ->needs(path)
      ->excludes(at, id, keep);
  command->add_flag("--yes,-y", flags->yes, "With --purge: do not ask on a terminal")->needs("--purge");
  command->add_flag("--dry-run,-n", flags->dry_run, "With --purge: only show what would be erased")
      ->needs("--purge");
  command->add_flag("--json", flags->json, "Print JSON (see doc/reference/json.md)")->excludes(at, id);
  command->add_flag("--groups", flags->only_groups, "With --json: only the steps")
      ->needs("--json");
  return command->footer(kHistoryFooter);
}

CLI::App* AddUndoCommand(CLI::App* app, HistoryFlags* flags) {
  CLI::App* command = app->add_subcommand("undo", "Take back the last command");
  command->add_option("PATH", flags->path,
                      "File or directory, also a deleted one (default: the current directory)");
  AddStepOption(command, flags, "Take back this step of `kvfs history` instead");
  AddPlanOptions(command, flags);
  return command->footer(kUndoFooter);
}

CLI::App* AddRewindCommand(CLI::App* app, HistoryFlags* flags) {
  CLI::App* command = app->add_subcommand("rewind", "Return a file or tree to an earlier time");
  command->add_option("PATH", flags->path, "File or directory, also a deleted one")->required();
  CLI::Option* at = AddTimeOption(command, flags);
  AddStepOption(command, flags, "Go to just before this step of `kvfs history` instead")->excludes(at);
  command
      ->add_option_function<std::string>(
          "--to", [flags](const std::string& text) { flags->to = text; },
          "Leave PATH alone, and make a copy here, on any filesystem. A file goes into OTHER if "
          "that is a directory or ends in a slash")
      ->type_name("OTHER");
  command
      ->add_option("--as", flags->machine,
                   "Restore what another machine showed. That machine must be on")
      ->type_name("MACHINE")
      ->excludes("--id");
  command->add_flag("--before-merge", flags->before_merge,
                    "Go on from TIME to just before another machine's changes arrived");
  AddPlanOptions(command, flags);
  return command->footer(kRewindFooter);
}

CLI::App* AddSyncCommand(CLI::App* app, SyncFlags* flags) {
  CLI::App* sync =
      app->add_subcommand("sync", "Wait until other machines have a local_first mount's changes");
  sync->add_option("MOUNTPOINT", flags->mountpoint, kEveryFolderHelp);
  sync->add_option("--timeout", flags->timeout_seconds,
                   "Give up after this many seconds (default: no limit)")
      ->check(CLI::Range(0.001, 1e9).description(""))
      ->type_name("SECONDS");
  sync->add_flag("--json", flags->json, "Print JSON (see doc/reference/json.md)");
  return sync->footer(kSyncFooter);
}

struct CloneFlags {
  std::string from;
  std::string to;
  bool json = false;
};

CLI::App* AddCloneCommand(CLI::App* app, CloneFlags* flags) {
  CLI::App* clone =
      app->add_subcommand("clone", "Copy a file or tree without duplicating its content");
  clone->add_option("SRC", flags->from, "File or directory on a kvfs mount")->required();
  clone->add_option("DST", flags->to, "Path of the copy, or an existing directory to put it in")
      ->required();
  clone->add_flag("--json", flags->json, "Print JSON (see doc/reference/json.md)");
  return clone->footer(kCloneFooter);
}

CLI::App* AddSnapshotCommand(CLI::App* app, SnapshotFlags* flags) {
  CLI::App* snapshot =
      app->add_subcommand("snapshot", "Create, list or remove read-only snapshots");
  snapshot->add_option("PATH", flags->path, "Mount point, or a directory below it")->required();
  snapshot->add_option("NAME", flags->name, "Snapshot name (default: the current time in UTC)");
  snapshot->add_flag("--list", flags->list, "List the snapshots of the filesystem");
  snapshot->add_flag("--remove", flags->remove, "Remove the snapshot NAME")->excludes("--list");
  snapshot->add_flag("--json", flags->json, "Print JSON (see doc/reference/json.md)");
  return snapshot->footer(kSnapshotFooter);
}

Result<int> RunInvite(const InviteFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const std::string token, Invite(flags));
  PrintLine(token);
  return kExitOk;
}

Result<int> RunJoin(JoinFlags flags, bool adopts) {
  if (flags.mountpoint.empty() && (flags.token == "-" || flags.token.starts_with("kvfs1_"))) {
    return Status::InvalidArgument("no mount point; run `kvfs join TOKEN ~/kvfs`");
  }
  if (flags.mountpoint.empty()) {
    flags.mountpoint = std::exchange(flags.token, "-");
  }
  if (adopts && flags.token.empty()) {  // which would mean a filesystem of its own
    return Status::InvalidArgument("the token is empty; run `kvfs invite` on the other machine");
  }
  if (flags.dry_run && !adopts) {
    return Status::InvalidArgument("--dry-run needs --adopt; without that, no file is sent");
  }
  return ExitCodeOf(adopts ? Adopt(flags) : Join(flags));
}

Result<int> RunStatus(AdminFlags flags, bool watch) {
  const FolderRun run{.name = "status", .named = flags.store, .json = flags.json};
  if (watch && !(run.named.empty() && IsOutsideOfSeveralMounts())) {
    return StatusCommand(flags, /*watch=*/true, StatusView::kOverview);
  }
  const auto show = [&] {
    return OnEveryFolder(run, [&flags](const std::string& folder) {
      flags.store = folder;
      return StatusCommand(flags, /*watch=*/false, StatusView::kOverview);
    });
  };
  return watch ? WatchStatus(run.json, StatusView::kOverview, show) : show();
}

Result<int> RunSync(SyncFlags flags) {
  const FolderRun run{"sync", flags.mountpoint, Folders::kLocalFirst, flags.json};
  return OnEveryFolder(run, [&flags](const std::string& folder) {
    flags.mountpoint = folder;
    return SyncCommand(flags);
  });
}

Result<int> RunPause(const std::string& named, bool is_paused, const std::string& reason) {
  const FolderRun run{is_paused ? "pause" : "resume", named, Folders::kLocalFirst};
  return OnEveryFolder(run, [&](const std::string& folder) {
    return ExitCodeOf(PauseCommand(folder, is_paused, reason));
  });
}

int Main(int argc, char** argv) {
  CLI::App app("kvfs keeps a folder the same on all your machines, and lets you undo mistakes", "kvfs");
  app.formatter(std::make_shared<HelpFormatter>());
  app.require_subcommand(1);
  app.set_version_flag("--version", "kvfs " + std::string(kVersion));

  // In the order of the help.
  CommandActions actions;
  MountFlags mount;
  actions[AddMountCommand(&app, &mount)] = [&] { return RunMount(mount); };
  std::string path;
  UmountOptions umount_options;
  CLI::App* umount = app.add_subcommand("umount", "Flush all data and unmount a filesystem");
  AddOnMountpoint(umount, kUmountFooter, &path)
      ->add_flag("--force", umount_options.force,
                 "Unmount even if the filesystem is in use or not responding");
  actions[umount] = [&] { return ExitCodeOf(Umount(path, umount_options)); };
  CLI::App* enable = app.add_subcommand("enable", "Keep a mount after logout and reboot");
  actions[AddOnMountpoint(enable, kEnableFooter, &path)] = [&] { return ExitCodeOf(Enable(path)); };
  CLI::App* disable = app.add_subcommand("disable", "Stop mounting a filesystem at boot");
  AddOnMountpoint(disable, kDisableFooter, &path);
  actions[disable] = [&] { return ExitCodeOf(Disable(path)); };

  InviteFlags invite;
  actions[AddInviteCommand(&app, &invite)] = [&] { return RunInvite(invite); };
  JoinFlags join;
  bool adopts = false;
  actions[AddJoinCommand(&app, &join, &adopts)] = [&] { return RunJoin(join, adopts); };
  actions[AddAdoptCommand(&app, &join)] = [&] { return ExitCodeOf(Adopt(join)); };
  LeaveFlags leave;
  actions[AddLeaveCommand(&app, &leave)] = [&] { return ExitCodeOf(Leave(leave)); };
  RebuildFlags rebuild;
  actions[AddRebuildCommand(&app, &rebuild)] = [&] { return ExitCodeOf(Rebuild(rebuild)); };
  TokensFlags tokens;
  actions[AddTokensCommand(&app, &tokens)] = [&] { return ExitCodeOf(TokensCommand(tokens)); };
  MachineCommands machine_commands(&app);
  VaultFlags vault;
  RecoverFlags recover;
  AddVaultCommands(&app, &vault, &recover, &actions);
  AdminFlags status;
  bool watch = false;
  std::string reason;
  actions[AddStatusCommand(&app, &status, &watch)] = [&] { return RunStatus(status, watch); };
  actions[AddPauseCommand(&app, "pause", "Stop all traffic with the other machines", &path,
                          &reason)] = [&] { return RunPause(path, true, reason); };
  actions[AddPauseCommand(&app, "resume", "Sync again after `pause`", &path, &reason)] = [&] {
    return RunPause(path, false, reason);
  };

  HistoryFlags history;
  actions[AddHistoryCommand(&app, &history)] = [&] { return HistoryCommand(history); };
  actions[AddRewindCommand(&app, &history)] = [&] { return RewindCommand(history); };
  actions[AddUndoCommand(&app, &history)] = [&] { return UndoCommand(history); };
  UpkeepCommands upkeep_commands(&app);
  ContentCommands content_commands(&app);
  ImportFlags importing;
  actions[AddImportCommand(&app, &importing)] = [&] { return ImportCommand(importing); };
  SyncFlags sync;
  actions[AddSyncCommand(&app, &sync)] = [&] { return RunSync(sync); };
  CloneFlags clone;
  actions[AddCloneCommand(&app, &clone)] = [&] {
    return CloneCommand(clone.from, clone.to, clone.json);
  };
  SnapshotFlags snapshot;
  actions[AddSnapshotCommand(&app, &snapshot)] = [&] { return SnapshotCommand(snapshot); };

  // ParseCommandLine handles these two.
  app.add_subcommand("version", "Print the version");
  app.add_subcommand("help", "Print the help of a command, or with `all` this one");
  app.footer(kFooter);  // last: commands that are added later have it too
  UseShortHelp(&app);
  if (AnswerHelpAll(app, argc, argv)) {
    return kExitOk;
  }

  if (DescribeItself(app, {1, kVersion, "kvfs-admin(8), kvfsd(8), mount(8)", MountWords()}, argc,
                     argv)) {
    return kExitOk;
  }
  if (const auto code = ParseCommandLine(&app, argc, argv)) {
    return *code;
  }
  EraseTokens({argv, static_cast<size_t>(argc)});
  if (const auto code = content_commands.Run()) {
    return *code;
  }
  if (const auto code = upkeep_commands.Run()) {
    return *code;
  }
  if (const auto code = machine_commands.Run()) {
    return *code;
  }
  return RunGivenCommand(actions).value_or(kExitOk);
}

}  // namespace
}  // namespace kvfs::tools

int main(int argc, char** argv) { return kvfs::tools::Main(argc, argv); }
