// kvfs-admin: looks after a store.
#include <functional>
#include <optional>
#include <string>

#include "tools/admin/commands/cluster/clients_command.h"
#include "tools/admin/commands/cluster/cluster_commands.h"
#include "tools/admin/commands/cluster/config_commands.h"
#include "tools/admin/commands/cluster/convergence_commands.h"
#include "tools/admin/commands/cluster/disaster_commands.h"
#include "tools/admin/commands/cluster/explain_command.h"
#include "tools/admin/commands/cluster/hints_command.h"
#include "tools/admin/commands/cluster/keys_commands.h"
#include "tools/admin/commands/cluster/leaver_keys.h"
#include "tools/admin/commands/cluster/remove_command.h"
#include "tools/admin/commands/cluster/stop_commands.h"
#include "tools/admin/commands/common/command_help.h"
#include "tools/admin/commands/files/conflicts_command.h"
#include "tools/admin/commands/files/merge_command.h"
#include "tools/admin/commands/files/quota_command.h"
#include "tools/admin/commands/files/trash_commands.h"
#include "tools/admin/commands/maintenance/checkpoint_command.h"
#include "tools/admin/commands/maintenance/collect_command.h"
#include "tools/admin/commands/maintenance/engine_commands.h"
#include "tools/admin/commands/maintenance/fsck_command.h"
#include "tools/admin/commands/monitoring/bench_command.h"
#include "tools/admin/commands/monitoring/metrics_command.h"
#include "tools/admin/commands/monitoring/status_command.h"
#include "tools/admin/commands/monitoring/trace_command.h"
#include "tools/admin/commands/monitoring/watch_commands.h"
#include "tools/admin/conflicts/git_command.h"
#include "tools/care_commands.h"
#include "tools/common/cli/command_line.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/help.h"
#include "tools/common/cli/members.h"
#include "tools/common/cli/self_description.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/cli/version.h"
#include "tools/kv_options.h"
#include "tools/remove_options.h"
#include "tools/resolve_options.h"

namespace kvfs::tools {
namespace {

constexpr char kFooter[] =
    R"(By default, commands go to the local mount and its cluster or, if nothing
is mounted, to the local node. Use --data to choose among several mounts,
or --peer to reach any cluster. A local daemon accepts only root and the
user that it runs as. The connection options and --json can come before
or after the command.

Run `kvfs-admin COMMAND --help` for options and examples. To mount,
unmount, clone or take snapshots, use kvfs. The manual is in
/usr/share/doc/kvfs-admin/doc, and in doc/ of the source tree.

Exit codes: 0 success, 1 usage error or failure, 2 problems found.)";

class Commands {
 public:
  explicit Commands(CLI::App* app) {
    flags_.cluster = kDefaultCluster;
    AddCommonOptions(&flags_, /*is_shown=*/true, app);
    app->require_subcommand(1);
    app->formatter(std::make_shared<HelpFormatter>());
    app->set_version_flag("--version", "kvfs-admin " + std::string(kVersion));

    Add(app, "status", "Show the health of a mount or cluster", [this](CLI::App* sub) {
      sub->add_flag("--watch", watch_, "Refresh every 2 seconds until interrupted");
      return Run([this] { return StatusCommand(flags_, watch_); });
    });
    Add(app, "members", "List the nodes, states and versions, as seen by one node",
        [this](CLI::App*) -> Run { return [this] { return MembersCommand(flags_); }; });
    Add(app, "ring", "Show how partitions are assigned to nodes", [this](CLI::App* sub) {
      sub->add_flag("--svg", svg_, "Write an SVG drawing to standard output");
      return Run([this] { return RingCommand(flags_, svg_); });
    });
    Add(app, "explain", "Show a file's metadata, placement and space usage", [this](CLI::App* sub) {
      sub->add_option("PATH", path_,
                      "File or directory on a kvfs mount or, with --peer, a partition key")
          ->required();
      return Run([this] { return ExplainCommand(flags_, path_); });
    });
    Add(app, "fsck", "Check a filesystem, mounted or not", [this](CLI::App* sub) {
      sub->add_option("DIR", flags_.store, "Mount point or data directory (same as --data)");
      sub->add_flag("--repair", fsck_.repair,
                    "Repair what can be repaired; unmount a standalone store first");
      sub->add_flag("--idle", fsck_.is_idle,
                    "With --repair, in a cluster where no mount is changing anything: also repair "
                    "names and link counts")
          ->needs("--repair");
      sub->add_flag("--skip-bytes", fsck_.skip_bytes, "Do not read chunk content");
      AddEncryptionKey(sub, &flags_);
      return Run([this] { return FsckCommand(flags_, fsck_); });
    });
    Add(app, "checkpoint", "Make a point-in-time copy of a mounted store", [this](CLI::App* sub) {
      sub->add_option("DIRECTORY", path_,
                      "Directory to create; on the store's filesystem, the copy uses hard links "
                      "where possible")
          ->required();
      return Run([this] { return CheckpointCommand(flags_, path_); });
    });
    care_.AddBackups(AdderFor(app));
    AddTrash(app);
    Add(app, "quota", "Show or set the quota of a directory", [this](CLI::App* sub) {
      sub->add_option("PATH", quota_.path, "Directory on a kvfs mount")->required();
      sub->add_option("--bytes", quota_.bytes,
                      "Size limit, such as 4096, 512M or 1.5GiB; 0 means no limit")
          ->type_name("SIZE");
      sub->add_option("--files", quota_.files,
                      "Limit on the number of files and directories; 0 means no limit");
      sub->add_flag("--remove", quota_.remove, "Remove the quota");
      return Run([this] { return QuotaCommand(flags_, quota_); });
    });
    Add(app, "gc", "Reclaim the space of deleted data now",
        [this](CLI::App*) -> Run { return [this] { return CollectCommand(flags_); }; });

    Add(app, "plan", "Preview what a membership change would move", [this](CLI::App* sub) {
      AddPlanOptions(sub);
      return Run([this] { return PlanCommand(flags_, plan_); });
    });
    AddChanges(app);
    AddStopping(app);
    AddKv(app);
    AddConflicts(app);
    AddCare(app);
    AddWatching(app);
    AddKeys(app);
    care_.AddKeyCommands(AdderFor(app));

    CLI::App* engine = AddGroup(app, &flags_, "engine", "Inspect the storage engine");
    Add(engine, "stats", "Show the engine's files, memory use and I/O",
        [this](CLI::App*) -> Run { return [this] { return EngineStatsCommand(flags_); }; });
    Add(engine, "dump", "Print an engine file as text", [this](CLI::App* sub) {
      sub->add_option("FILE", path_, "Write-ahead log, table, blob file or manifest")->required();
      AddEncryptionKey(sub, &flags_);
      return Run([this] { return EngineDumpCommand(flags_, path_); });
    });
    app->footer(kFooter);  // last: else all commands have it too
  }

  const std::string& chosen() const { return chosen_; }
  Result<int> Execute() const { return run_(); }

 private:
  using Run = std::function<Result<int>()>;

  void AddKeys(CLI::App* app) {
    CLI::App* keys = AddGroup(app, &flags_, "keys", "Manage access to a cluster");
    Add(keys, "list", "List the authorized keys",
        [this](CLI::App*) -> Run { return [this] { return KeysListCommand(flags_); }; });
    Add(keys, "add", "Authorize a key on all nodes", [this](CLI::App* sub) {
      sub->add_option("KEY", key_.key, "Public key, as printed by keygen")->required();
      auto* node =
          sub->add_option("--node", key_.node, "Authorize the key for the node with this id");
      sub->add_flag("--admin", key_.is_admin, "Allow administration as well as mounting")
          ->excludes(node);
      sub->add_flag("--read-only", key_.is_read_only, "Allow only reading")
          ->excludes(node)
          ->excludes("--admin");
      sub->add_option("--subtree", key_.subtree,
                      "Restrict the client to this directory, which becomes its root")
          ->type_name("PATH")
          ->excludes(node)
          ->excludes("--admin");
      sub->add_flag("--kv", key_.is_kv, "Allow only `kvfs-admin kv`, and no item of the filesystem")
          ->excludes(node)
          ->excludes("--admin")
          ->excludes("--subtree");
      sub->add_option("--name", key_.name, "Label for the key, such as its owner's name")
          ->type_name("NAME");
      return Run([this] { return KeysAddCommand(flags_, key_); });
    });
    Add(keys, "remove", "Revoke a key on all nodes", [this](CLI::App* sub) {
      sub->add_option("KEY", key_.key, "Public key, a prefix of it, or its name")->required();
      return Run([this] { return KeysRemoveCommand(flags_, key_); });
    });
  }

  void AddPlanOptions(CLI::App* sub) {
    sub->add_option("--add", plan_.add,
                    "Add nodes, each as NODE[/zone=NAME][/weight=NUMBER][/role=witness]")
        ->type_name("NODE...");
    sub->add_option("--set", plan_.set, "Change the zone or weight of nodes, written as for --add")
        ->type_name("NODE...");
    sub->add_option("--replace", plan_.replace, "Replace node OLD with node NEW")
        ->type_name("OLD=NEW...");
    sub->add_option("--remove", plan_.remove, "Remove nodes")->type_name("NODE...");
    sub->add_option("--remove-datacentre", plan_.remove_datacentres,
                    "Remove all nodes of a datacentre")
        ->type_name("NAME...");
    sub->add_option("--replicas", plan_.replicas,
                    "Copies per datacentre, or in one as DATACENTRE=N; all stores everything on "
                    "every node, as local_first mounts need")
        ->type_name("N|all...");
    sub->add_option(
           "--metadata-replicas", plan_.metadata_replicas,
           "Store names and attributes on all nodes (at most 16), or on the same as content")
        ->transform(CLI::IsMember({"all", "same"}, CLI::ignore_case).description(""))
        ->type_name("all|same");
  }

  void AddTrash(CLI::App* app) {
    CLI::App* trash = AddGroup(app, &flags_, "trash", "Manage deleted files");
    using Command = Result<int> (*)(const AdminFlags&, const std::string&);
    const auto add = [this, trash](const char* name, const char* about, Command command) {
      Add(trash, name, about, [this, command](CLI::App* sub) {
        sub->add_option("PATH", path_,
                        "Mount point, or a path below it, which need not exist any more")
            ->required();
        return Run([this, command] { return command(flags_, path_); });
      });
    };
    add("list", "List the files kept by -o trash=DAYS, newest first", &TrashListCommand);
    add("restore", "Restore the newest versions to their original paths", &TrashRestoreCommand);
    add("empty", "Delete files from the trash permanently", &TrashEmptyCommand);
  }

  Result<int> Leave() const {
    KVFS_ASSIGN_OR_RETURN(const int code, LeaveClusterCommand(flags_, plan_, wait_));
    if (code == kExitOk && !keeps_key_) {
      KVFS_RETURN_IF_ERROR(RevokeKeysOfLeavers(flags_, plan_.remove, wait_));
    }
    return code;
  }

  void AddNodeChoice(CLI::App* sub) {
    sub->add_option("NODES", choice_.nodes, "Ids of the nodes");
    sub->add_option("--datacentre", choice_.datacentres, "All nodes of this datacentre")
        ->allow_extra_args(false)
        ->type_name("NAME");
  }

  void AddStopping(CLI::App* app) {
    Add(app, "ok-to-stop", "Check that nodes can be stopped; exit with 2 if not",
        [this](CLI::App* sub) {
          AddNodeChoice(sub);
          sub->add_option("--timeout", seconds_, "Time to wait for a yes (default: 0)")
              ->type_name("SECONDS");
          return Run([this] { return OkToStopCommand(flags_, choice_, seconds_.value_or(0)); });
        });
    CLI::App* maintenance =
        AddGroup(app, &flags_, "maintenance", "Keep stopped nodes from being rebuilt");
    Add(maintenance, "on", "Mark nodes, so that their copies are not rebuilt",
        [this](CLI::App* sub) {
          AddNodeChoice(sub);
          return Run([this] { return MaintenanceCommand(flags_, choice_, /*is_set=*/true); });
        });
    Add(maintenance, "off", "Remove the marks of nodes", [this](CLI::App* sub) {
      AddNodeChoice(sub);
      return Run([this] { return MaintenanceCommand(flags_, choice_, /*is_set=*/false); });
    });
  }

  // What changes the members that keep data.
  void AddChanges(CLI::App* app) {
    const auto apply = [this](CLI::App* sub) {
      sub->add_flag("--wait", wait_, "Wait until all data has moved");
      return Run([this] { return ApplyCommand(flags_, plan_, wait_); });
    };
    Add(app, "apply", "Make the membership change that 'plan' previews",
        [this, apply](CLI::App* sub) {
          AddPlanOptions(sub);
          return apply(sub);
        });
    Add(app, "join", "Add staged nodes, so that they store data", [this, apply](CLI::App* sub) {
      sub->add_option("NODES", plan_.add, "Nodes to add, each as NODE[/zone=NAME][/weight=NUMBER]")
          ->required();
      return apply(sub);
    });
    Add(app, "leave", "Move all data off nodes and remove them", [this, apply](CLI::App* sub) {
      sub->add_option("NODES", plan_.remove, "Ids of the nodes to remove")->required();
      apply(sub);
      sub->add_flag("--keep-key", keeps_key_, "Do not revoke the keys of the nodes");
      return Run([this] { return Leave(); });
    });
    Add(app, "remove", "Remove a lost machine and revoke its key", [this](CLI::App* sub) -> Run {
      AddRemoveOptions(sub, &remove_);
      return [this] { return RemoveCommand(flags_, remove_); };
    });
    Add(app, "replace", "Replace nodes with staged nodes", [this, apply](CLI::App* sub) {
      sub->add_option("NODES", plan_.replace, "Pairs of node ids, each as OLD=NEW")->required();
      return apply(sub);
    });
    Add(app, "abort", "Abort a membership change whose new nodes are lost",
        [this](CLI::App*) -> Run { return [this] { return AbortCommand(flags_); }; });
    Add(app, "recover", "Make the reachable nodes the cluster, after a disaster",
        [this](CLI::App* sub) {
          sub->add_flag("--yes", confirm_.yes, "Do not ask for confirmation");
          sub->add_flag("--dry-run", confirm_.dry_run, "Only show what may be lost");
          return Run([this] { return RecoverCommand(flags_, confirm_); });
        });
    Add(app, "salvage", "Make a node that was declared lost mountable by itself",
        [this](CLI::App* sub) {
          sub->add_option("DIR", path_, "Data directory of the stopped node")->required();
          sub->add_flag("--yes", confirm_.yes, "Do not ask for confirmation");
          AddEncryptionKey(sub, &flags_);
          return Run([this] { return SalvageCommand(flags_, path_, confirm_); });
        });
    Add(app, "transfers", "Show the progress of a membership change",
        [this](CLI::App*) -> Run { return [this] { return TransfersCommand(flags_); }; });
  }

  void AddKv(CLI::App* app) {
    CLI::App* kv = AddGroup(app, &flags_, "kv", "Use the cluster as a key-value store");
    Add(kv, "get", "Print an item, or its siblings", [this](CLI::App* sub) {
      AddKvGetOptions(sub, &kv_);
      return Run([this] { return KvGetCommand(flags_, kv_); });
    });
    Add(kv, "put", "Write an item", [this](CLI::App* sub) {
      AddKvPutOptions(sub, &kv_);
      return Run([this] { return KvPutCommand(flags_, kv_); });
    });
    Add(kv, "delete", "Delete an item", [this](CLI::App* sub) {
      AddKvDeleteOptions(sub, &kv_);
      return Run([this] { return KvDeleteCommand(flags_, kv_); });
    });
    Add(kv, "scan", "Print the items of a partition key in order", [this](CLI::App* sub) {
      AddKvScanOptions(sub, &kv_);
      return Run([this] { return KvScanCommand(flags_, kv_); });
    });
  }

  void AddConflicts(CLI::App* app) {
    CLI::App* conflicts =
        AddGroup(app, &flags_, "conflicts", "Manage conflicts between machines");
    Add(conflicts, "list", "List the open conflicts of a mount or directory",
        [this](CLI::App* sub) {
          sub->add_option("PATH", path_, "Any path on a mount (default: the only local mount)");
          return Run([this] { return ListConflictsCommand(flags_, path_); });
        });
    Add(conflicts, "show", "Show the conflicts of one file", [this](CLI::App* sub) {
      sub->add_option("PATH", path_, "File, or one of its conflict copies")->required();
      return Run([this] { return ConflictsCommand(flags_, path_, admin::ConflictsRequest::LIST); });
    });
    Add(conflicts, "ancestor", "Print a file's content from before the conflict",
        [this](CLI::App* sub) {
          sub->add_option("PATH", path_,
                          "Conflict copy, or the file itself for its latest conflict")
              ->required();
          return Run([this] { return AncestorCommand(path_); });
        });
    Add(conflicts, "diff", "Show how the versions of a file differ", [this](CLI::App* sub) {
      sub->add_option("PATH", path_, "File, or one of its conflict copies")->required();
      return Run([this] { return DiffCommand(path_); });
    });
    Add(conflicts, "resolve", "Resolve the conflicts of a file or directory",
        [this](CLI::App* sub) {
          resolve_.AddTo(
              sub,
              "Required: a file or conflict copy; with --newest or --keep-both also a directory");
          return Run([this] { return Resolve(); });
        });
  }

  Result<int> Resolve() const {
    KVFS_ASSIGN_OR_RETURN(ResolveFlags resolve, resolve_.Parse());
    resolve.json = flags_.json;
    if (resolve.choice == ResolveChoice::kNone) {
      return Status::InvalidArgument(
          "pass exactly one of --newest, --keep-both, --keep, --git and --merge");
    }
    if (resolve.path.empty()) {
      return Status::InvalidArgument("PATH is required; `kvfs-admin conflicts list` shows the files");
    }
    if (!resolve.merge.prints) {
      KVFS_RETURN_IF_ERROR(PrepareToResolve(resolve));
    }
    switch (resolve.choice) {
      case ResolveChoice::kGit:
        return ResolveGitCommand(flags_, resolve.path);
      case ResolveChoice::kNewest:
        return ConflictsCommand(flags_, resolve.path, admin::ConflictsRequest::NEWEST);
      case ResolveChoice::kKeepBoth:
        return ConflictsCommand(flags_, resolve.path, admin::ConflictsRequest::KEEP_BOTH);
      default:
        return MergeCommand(flags_, resolve.path, resolve.merge);
    }
  }

  void AddCare(CLI::App* app) {
    Add(app, "hints", "Show the hints held for unreachable nodes",
        [this](CLI::App*) -> Run { return [this] { return HintsCommand(flags_); }; });
    Add(app, "verify", "Compare the checksums of all replicas; exit with 2 if they differ",
        [this](CLI::App* sub) {
          sub->add_flag("--strict", strict_, "Also fail if only chunk references differ");
          return Run([this] { return VerifyCommand(flags_, strict_); });
        });
    Add(app, "wait-converged", "Wait until all replicas are in sync; exit with 2 on timeout",
        [this](CLI::App* sub) {
          sub->add_option(
              "PATH", path_,
              "File on a kvfs mount to wait for; with a directory, wait for the whole cluster");
          sub->add_option("--timeout", seconds_, "Maximum time to wait (default: 60)")
              ->type_name("SECONDS");
          return Run([this] { return WaitConvergedCommand(flags_, path_, seconds_.value_or(60)); });
        });
    Add(app, "clients", "List the clients of a cluster and their locks", [this](CLI::App* sub) {
      sub->add_flag("--skip-locks", skips_locks_, "Do not read every directory to find the locks");
      return Run([this] { return ClientsCommand(flags_, skips_locks_); });
    });
    Add(app, "repair", "Compare all replicas now and repair differences",
        [this](CLI::App*) -> Run { return [this] { return RepairCommand(flags_); }; });
    care_.AddScrub(AdderFor(app));
    CLI::App* config = AddGroup(app, &flags_, "config", "Manage a running daemon's options");
    Add(config, "list", "List all options and their values",
        [this](CLI::App*) -> Run { return [this] { return ConfigCommand(flags_, ""); }; });
    Add(config, "get", "Print the value of one option", [this](CLI::App* sub) {
      sub->add_option("NAME", name_, "Option name, as shown by 'config list'")->required();
      return Run([this] { return ConfigCommand(flags_, name_); });
    });
    Add(config, "set", "Change an option until the daemon restarts", [this](CLI::App* sub) {
      sub->add_option("NAME", name_, "Option that 'config list' marks as changeable")->required();
      sub->add_option("VALUE", value_, "New value")->required();
      return Run([this] { return ConfigCommand(flags_, name_, value_); });
    });
    Add(app, "log-level", "Show the log level, or set it until the next restart",
        [this](CLI::App* sub) {
          sub->add_option("LEVEL", name_,
                          "error, warning, info or debug; omit to show the current level");
          return Run([this] { return LogLevelCommand(flags_, name_); });
        });
  }

  void AddWatching(CLI::App* app) {
    Add(app, "top", "Show live operation rates, latencies and throughput", [this](CLI::App* sub) {
      sub->add_option("--interval", top_.interval_seconds, "Time between updates (default: 2)")
          ->type_name("SECONDS");
      sub->add_option("--count", top_.count,
                      "Exit after N updates (default: run until interrupted)");
      return Run([this] { return TopCommand(flags_, top_); });
    });
    Add(app, "profile", "Profile a mount's operations and list the slow ones",
        [this](CLI::App* sub) {
          sub->add_option("MOUNTPOINT", path_, "Mount point of the filesystem")->required();
          sub->add_option("--seconds", seconds_, "Time to measure (default: 5)")
              ->type_name("SECONDS");
          return Run([this] { return ProfileCommand(flags_, path_, seconds_.value_or(5)); });
        });
    Add(app, "trace", "Trace the cluster requests of one file operation", [this](CLI::App* sub) {
      sub->add_option("PATH", path_, "File or directory on a kvfs mount")->required();
      sub->add_option("--seconds", seconds_,
                      "Trace other programs' operations on PATH for this long, without touching it")
          ->type_name("SECONDS");
      sub->footer(
          "Without --seconds, the traced operation is a chmod of PATH to its\ncurrent mode, which "
          "updates its ctime.");
      return Run([this] { return TraceCommand(flags_, path_, seconds_); });
    });
    Add(app, "bench", "Benchmark a directory on any filesystem", [this](CLI::App* sub) {
      sub->add_option("DIRECTORY", bench_.directory,
                      "Directory for the test files, which are removed afterwards")
          ->required();
      sub->add_option("--size", bench_.size, "Size of the large file (default: 256M)")
          ->type_name("SIZE");
      sub->add_option("--files", bench_.files, "Number of small files (default: 1000)");
      return Run([this] { return BenchCommand(flags_, bench_); });
    });
    Add(app, "metrics", "Print a daemon's metrics in Prometheus format",
        [this](CLI::App*) -> Run { return [this] { return MetricsCommand(flags_); }; });
    Add(app, "support-bundle", "Collect diagnostics, without file content or keys",
        [this](CLI::App* sub) {
          sub->add_option("FILE", path_, "Archive to create (.tar.gz)")->required();
          return Run([this] { return SupportBundleCommand(flags_, path_); });
        });
  }

  CareCommands::Adder AdderFor(CLI::App* app) {
    return std::bind_front(&Commands::Add, this, app);
  }

  void Add(CLI::App* parent, const std::string& name, const std::string& about,
           const std::function<Run(CLI::App*)>& define) {
    const std::string words =
        (parent->get_parent() == nullptr ? "" : parent->get_name() + " ") + name;
    CLI::App* sub = parent->add_subcommand(name, about);
    Run run = define(sub);
    Complete(words, &flags_, sub);
    sub->callback([this, words, run] {
      chosen_ = words;
      run_ = run;
    });
  }

  AdminFlags flags_;
  CareCommands care_{&flags_};
  FsckFlags fsck_;
  KeyFlags key_;
  KvFlags kv_;
  PlanFlags plan_;
  ResolveOptions resolve_;
  RemoveFlags remove_;
  QuotaFlags quota_;
  TopFlags top_;
  NodeChoiceFlags choice_;
  bool keeps_key_ = false;
  bool skips_locks_ = false;
  bool strict_ = false;
  bool svg_ = false;
  BenchFlags bench_;
  std::optional<double> seconds_;
  std::string name_;
  std::string value_;
  ConfirmFlags confirm_;
  bool watch_ = false;
  bool wait_ = false;
  std::string path_;
  std::string chosen_;
  Run run_;
};

int Main(int argc, char** argv) {
  CLI::App app("kvfs-admin: inspect and administer kvfs mounts and clusters", "kvfs-admin");
  Commands commands(&app);
  if (DescribeItself(app, {8, kVersion, "kvfs(1), kvfsd(8)"}, argc, argv)) {
    return kExitOk;
  }
  if (const auto code = ParseCommandLine(&app, argc, argv)) {
    return *code;
  }
  const Result<int> code = commands.Execute();
  if (!code.ok()) {
    PrintError("kvfs-admin " + commands.chosen(), code.error().message());
    return kExitFailed;
  }
  return *code;
}

}  // namespace
}  // namespace kvfs::tools

int main(int argc, char** argv) { return kvfs::tools::Main(argc, argv); }
