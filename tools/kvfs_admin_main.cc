// kvfs-admin: looks after a store.
#include <cstdio>
#include <functional>
#include <optional>
#include <string>

#include "tools/admin/commands/backup_commands.h"
#include "tools/admin/commands/bench_command.h"
#include "tools/admin/commands/checkpoint_command.h"
#include "tools/admin/commands/cluster_commands.h"
#include "tools/admin/commands/collect_command.h"
#include "tools/admin/commands/command_help.h"
#include "tools/admin/commands/config_commands.h"
#include "tools/admin/commands/conflicts_command.h"
#include "tools/admin/commands/convergence_commands.h"
#include "tools/admin/commands/engine_commands.h"
#include "tools/admin/commands/explain_command.h"
#include "tools/admin/commands/fsck_command.h"
#include "tools/admin/commands/hints_command.h"
#include "tools/admin/commands/keys_commands.h"
#include "tools/admin/commands/merge_command.h"
#include "tools/admin/commands/metrics_command.h"
#include "tools/admin/commands/quota_command.h"
#include "tools/admin/commands/scrub_command.h"
#include "tools/admin/commands/status_command.h"
#include "tools/admin/commands/trace_command.h"
#include "tools/admin/commands/trash_commands.h"
#include "tools/admin/commands/watch_commands.h"
#include "tools/common/cli/command_line.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/help.h"
#include "tools/common/cli/members.h"
#include "tools/common/cli/self_description.h"
#include "tools/common/cli/version.h"

namespace kvfs::tools {
namespace {

constexpr char kFooter[] =
    R"(Whom it asks: without more the one store that is mounted here and, where that is
of a cluster, its nodes; else the node that runs here. --data DIR names another
data directory or mount point, --peer HOST:PORT a node of any cluster. A daemon
on this machine hears root and the user it runs as.

`kvfs-admin COMMAND --help` has its options and examples; --json prints what is
in doc/reference/json.md. Exit codes: 0 done, 1 wrong usage or not done (the
reason is on standard error), 2 problems found.

The manual is the folder doc, in the sources and in /usr/share/doc/kvfs-admin.)";

class Commands {
 public:
  explicit Commands(CLI::App* app) {
    flags_.cluster = kDefaultCluster;
    app->add_option("--peer", flags_.peer, "A node of a cluster")->type_name("HOST:PORT");
    app->add_option("--cluster", flags_.cluster, "With --peer: its name (kvfs)")->type_name("NAME");
    app->require_subcommand(1);
    app->formatter(std::make_shared<HelpFormatter>());
    app->set_version_flag("--version", "kvfs-admin " + std::string(kVersion));

    Add(app, "status", "How daemon, filesystem and store are, or a cluster", [this](CLI::App* sub) {
      sub->add_flag("--watch", watch_, "Again every two seconds, until interrupted");
      return Run([this] { return StatusCommand(flags_, watch_); });
    });
    Add(app, "members", "The nodes of a cluster, and what one of them believes of the others",
        [this](CLI::App*) -> Run { return [this] { return MembersCommand(flags_); }; });
    Add(app, "ring", "How the partitions are shared out among the nodes", [this](CLI::App* sub) {
      sub->add_flag("--svg", svg_, "A drawing, on standard output: `ring --svg > ring.svg`");
      return Run([this] { return RingCommand(flags_, svg_); });
    });
    Add(app, "explain", "What a file is, where it lies and what it takes", [this](CLI::App* sub) {
      sub->add_option("PATH", path_,
                      "A file or directory of a mount; with --peer also a partition key")
          ->required();
      return Run([this] { return ExplainCommand(flags_, path_); });
    });
    Add(app, "fsck", "Verify everything, mounted or not", [this](CLI::App* sub) {
      sub->add_option("DIR", flags_.store, "The data directory, or a mount point");
      sub->add_flag("--repair", fsck_.repair,
                    "Mend what can be mended; a standalone store must be unmounted");
      sub->add_flag("--skip-bytes", fsck_.skip_bytes, "Do not read the content of chunks");
      AddEncryptionKey(sub);
      return Run([this] { return FsckCommand(flags_, fsck_); });
    });
    Add(app, "checkpoint", "Copy this moment of a mounted store, by hard links where possible",
        [this](CLI::App* sub) {
          sub->add_option("DIRECTORY", path_, "To be made; on the same disk as the store")
              ->required();
          return Run([this] { return CheckpointCommand(flags_, path_); });
        });
    AddBackups(app);
    AddTrash(app);
    Add(app, "quota", "Limit what lies below a directory, or say how much does",
        [this](CLI::App* sub) {
          sub->add_option("PATH", quota_.path, "A directory of a mount")->required();
          sub->add_option("--bytes", quota_.bytes,
                          "At most so much: 4096, 512M, 1.5GiB; 0: no limit")
              ->type_name("SIZE");
          sub->add_option("--files", quota_.files,
                          "At most so many, directories included; 0: no limit");
          sub->add_flag("--remove", quota_.remove, "It has no quota any more");
          return Run([this] { return QuotaCommand(flags_, quota_); });
        });
    Add(app, "gc", "Give the space of deleted data back now",
        [this](CLI::App*) -> Run { return [this] { return CollectCommand(flags_); }; });

    Add(app, "plan", "What a change of a cluster's members would move; changes nothing",
        [this](CLI::App* sub) {
          AddPlanOptions(sub);
          return Run([this] { return PlanCommand(flags_, plan_); });
        });
    AddChanges(app);
    AddKv(app);
    AddConflicts(app);
    AddCare(app);
    AddWatching(app);
    AddKeys(app);
    Add(app, "keygen", "Make a key pair in FILE and print its public key", [this](CLI::App* sub) {
      sub->add_option("FILE", path_, "To be made; only its owner can read it")->required();
      sub->add_flag("--encryption", for_encryption_,
                    "Instead, a key that encrypts a data directory");
      return Run([this] {
        return for_encryption_ ? EncryptionKeygenCommand(flags_, path_)
                               : KeygenCommand(flags_, path_);
      });
    });
    Add(app, "rotate-key", "Change the key that opens an encrypted data directory, mounted or not",
        [this](CLI::App* sub) {
          AddEncryptionKey(sub);
          sub->add_option("--new-key", new_key_.file, "File of the new key")->type_name("FILE");
          sub->add_option("--new-key-command", new_key_.command, "Or: a command that prints it")
              ->type_name("COMMAND");
          return Run([this] { return RotateKeyCommand(flags_, new_key_); });
        });

    CLI::App* engine = AddGroup(app, "engine", "The storage engine");
    Add(engine, "stats", "Files, memory and traffic of the engine",
        [this](CLI::App*) -> Run { return [this] { return EngineStatsCommand(flags_); }; });
    Add(engine, "dump", "One file of the engine as text: log, table, blob file, manifest",
        [this](CLI::App* sub) {
          sub->add_option("FILE", path_, "A log, table, blob file or manifest")->required();
          AddEncryptionKey(sub);
          return Run([this] { return EngineDumpCommand(flags_, path_); });
        });
    app->footer(kFooter);  // last: else all commands have it too
  }

  const std::string& chosen() const { return chosen_; }
  Result<int> Execute() const { return run_(); }

 private:
  using Run = std::function<Result<int>()>;

  void AddKeys(CLI::App* app) {
    CLI::App* keys = AddGroup(app, "keys", "Whose keys are let into a cluster");
    Add(keys, "list", "All that are let in",
        [this](CLI::App*) -> Run { return [this] { return KeysListCommand(flags_); }; });
    Add(keys, "add", "Let a key in, on all nodes at once", [this](CLI::App* sub) {
      sub->add_option("KEY", key_.key, "The public key, as keygen prints it")->required();
      auto* node =
          sub->add_option("--node", key_.node, "It is the key of the node with this number");
      sub->add_flag("--admin", key_.is_admin, "It may administrate too, not only mount")
          ->excludes(node);
      sub->add_flag("--read-only", key_.is_read_only, "It may read everything and change nothing")
          ->excludes(node)
          ->excludes("--admin");
      sub->add_option("--subtree", key_.subtree,
                      "Of a client: the directory that it sees as everything, and nothing else")
          ->type_name("PATH")
          ->excludes(node)
          ->excludes("--admin");
      sub->add_option("--name", key_.name, "Whose it is, for people")->type_name("NAME");
      return Run([this] { return KeysAddCommand(flags_, key_); });
    });
    Add(keys, "remove", "Shut a key out, on all nodes at once", [this](CLI::App* sub) {
      sub->add_option("KEY", key_.key, "The key, how it begins, or its name")->required();
      return Run([this] { return KeysRemoveCommand(flags_, key_); });
    });
  }

  // For what reads a data directory itself.
  void AddEncryptionKey(CLI::App* sub) {
    sub->add_option("--encryption-key", flags_.encryption.file,
                    "File of the key of an encrypted data directory")
        ->type_name("FILE");
    sub->add_option("--encryption-key-command", flags_.encryption.command,
                    "Or: a command that prints this key")
        ->type_name("COMMAND");
  }

  void AddPlanOptions(CLI::App* sub) {
    sub->add_option("--add", plan_.add, "A node that comes: NODE/zone=NAME/weight=NUMBER")
        ->type_name("NODE...");
    sub->add_option("--set", plan_.set, "Another zone or weight for a node: the same")
        ->type_name("NODE...");
    sub->add_option("--replace", plan_.replace, "A node for another one: OLD=NEW")
        ->type_name("OLD=NEW...");
    sub->add_option("--remove", plan_.remove, "A node that goes")->type_name("NODE...");
  }

  void AddBackups(CLI::App* app) {
    Add(app, "backup", "Keep a tree as it is now in another place", [this](CLI::App* sub) {
      sub->add_option("PATH", backup_.path, "A directory of a mount, or a mount point")->required();
      sub->add_option("REPOSITORY", backup_.repository,
                      "The directory with all backups, on another disk; made at first")
          ->required();
      sub->add_option("--name", backup_.name, "Of the backup (the time, UTC)")->type_name("NAME");
      sub->footer(
          "Made from a snapshot, so it shows one moment. Only what the repository does not\n"
          "have is written, and only files that have changed since the last backup are\n"
          "read. After Ctrl-C or a crash the same command goes on from what was written.");
      return Run([this] { return BackupCommand(flags_, backup_); });
    });
    Add(app, "restore", "Put a backup back", [this](CLI::App* sub) {
      sub->add_option("REPOSITORY", backup_.repository, "The directory with all backups")
          ->required();
      sub->add_option("DIRECTORY", backup_.path,
                      "Where to: empty, or to be made; on any filesystem")
          ->required();
      sub->add_option("--name", backup_.name, "Which backup (the latest)")->type_name("NAME");
      sub->footer(
          "Every chunk is checked against its SHA-256. After Ctrl-C or a crash the same\n"
          "command goes on where it was. Exit code 2: some files have damaged content, and\n"
          "are named.");
      return Run([this] { return RestoreCommand(flags_, backup_); });
    });
    Add(app, "backups", "List, verify or remove backups", [this](CLI::App* sub) {
      sub->add_option("REPOSITORY", backup_.repository, "The directory with all backups")
          ->required();
      sub->add_flag("--verify", backup_.verify,
                    "Read everything and compare it with its checksums");
      sub->add_option("--remove", backup_.remove, "Remove this one, and what only it needs")
          ->type_name("NAME");
      return Run([this] { return BackupsCommand(flags_, backup_); });
    });
  }

  void AddTrash(CLI::App* app) {
    CLI::App* trash =
        AddGroup(app, "trash", "Deleted files that a mount with -o trash=DAYS has kept");
    using Command = Result<int> (*)(const AdminFlags&, const std::string&);
    const auto add = [this, trash](const char* name, const char* about, Command command) {
      Add(trash, name, about, [this, command](CLI::App* sub) {
        sub->add_option("PATH", path_, "A mount point, or a path below it, which may be gone")
            ->required();
        return Run([this, command] { return command(flags_, path_); });
      });
    };
    add("list", "What is there, the latest first", &TrashListCommand);
    add("restore", "Put the latest versions back where they were", &TrashRestoreCommand);
    add("empty", "Delete them for good", &TrashEmptyCommand);
  }

  // What changes the members that keep data.
  void AddChanges(CLI::App* app) {
    const auto apply = [this](CLI::App* sub) {
      sub->add_flag("--wait", wait_, "Return when everything is where it is to be");
      return Run([this] { return ApplyCommand(flags_, plan_, wait_); });
    };
    Add(app, "apply", "Change a cluster's members as `plan` shows", [this, apply](CLI::App* sub) {
      AddPlanOptions(sub);
      return apply(sub);
    });
    Add(app, "join", "Let nodes that have joined keep data", [this, apply](CLI::App* sub) {
      sub->add_option("NODES", plan_.add, "NODE/zone=NAME/weight=NUMBER")->required();
      return apply(sub);
    });
    Add(app, "leave", "Move everything away from nodes", [this, apply](CLI::App* sub) {
      sub->add_option("NODES", plan_.remove, "Their numbers")->required();
      return apply(sub);
    });
    Add(app, "replace", "Put nodes in the places of others", [this, apply](CLI::App* sub) {
      sub->add_option("NODES", plan_.replace, "OLD=NEW")->required();
      return apply(sub);
    });
    Add(app, "transfers", "How far a change of the members is",
        [this](CLI::App*) -> Run { return [this] { return TransfersCommand(flags_); }; });
  }

  void AddLevel(CLI::App* sub) {
    sub->add_option("--level", kv_.level,
                    "Which nodes have to agree on it, or to hold what is written: one, "
                    "local-quorum, quorum, each-quorum or all (quorum)")
        ->type_name("LEVEL");
  }

  void AddKv(CLI::App* app) {
    CLI::App* kv = AddGroup(app, "kv", "Single items of the store, for debugging");
    const auto add_keys = [this](CLI::App* sub) {
      sub->add_option("PK", kv_.pk, "The partition key")->required();
      sub->add_option("CK", kv_.ck, "The clustering key")->required();
      AddLevel(sub);
    };
    const auto add_force = [this](CLI::App* sub) {
      sub->add_flag("--force", kv_.force, "Also what the filesystem keeps: it can destroy files");
    };
    Add(kv, "get", "Print an item", [this, add_keys](CLI::App* sub) {
      add_keys(sub);
      return Run([this] { return KvGetCommand(flags_, kv_); });
    });
    Add(kv, "put", "Write an item", [this, add_keys, add_force](CLI::App* sub) {
      add_keys(sub);
      sub->add_option("VALUE", kv_.value, "Its value")->required();
      add_force(sub);
      return Run([this] { return KvPutCommand(flags_, kv_); });
    });
    Add(kv, "delete", "Delete an item", [this, add_keys, add_force](CLI::App* sub) {
      add_keys(sub);
      add_force(sub);
      return Run([this] { return KvDeleteCommand(flags_, kv_); });
    });
    Add(kv, "scan", "Print the items of a partition key in order", [this](CLI::App* sub) {
      sub->add_option("PK", kv_.pk, "The partition key")->required();
      sub->add_option("--begin", kv_.begin, "From this clustering key on")->type_name("CK");
      sub->add_option("--end", kv_.end, "Before this clustering key")->type_name("CK");
      sub->add_option("--limit", kv_.limit, "How many at most (100; up to 10,000)");
      AddLevel(sub);
      return Run([this] { return KvScanCommand(flags_, kv_); });
    });
  }

  void AddConflicts(CLI::App* app) {
    CLI::App* conflicts = AddGroup(
        app, "conflicts", "What two sides of a broken network changed, and what became of it");
    Add(conflicts, "list", "All that is known of a mount", [this](CLI::App* sub) {
      sub->add_option("MOUNTPOINT", path_, "A mount point")->required();
      return Run([this] { return ConflictsCommand(flags_, path_, admin::ConflictsRequest::LIST); });
    });
    Add(conflicts, "show", "Those of one file", [this](CLI::App* sub) {
      sub->add_option("PATH", path_, "The file, or a conflict copy of it")->required();
      return Run([this] { return ConflictsCommand(flags_, path_, admin::ConflictsRequest::LIST); });
    });
    Add(conflicts, "ancestor", "Print what a file held before two sides wrote it",
        [this](CLI::App* sub) {
          sub->add_option("PATH", path_, "A conflict copy; or the file, for its latest conflict")
              ->required();
          return Run([this] { return AncestorCommand(path_); });
        });
    Add(conflicts, "resolve", "Settle those of one file", [this](CLI::App* sub) {
      sub->add_option("PATH", path_, "The file, or a conflict copy of it")->required();
      auto* which = sub->add_option_group("which");
      which->add_flag("--newest", newest_,
                      "Remove the conflict copies, unless one was edited or is the only version");
      which->add_flag("--keep-both", keep_both_, "Keep them as files like others");
      which
          ->add_option("--merge", value_,
                       "Have a command make one of them: it is called with MINE BASE THEIRS and "
                       "leaves the result in MINE, as `git merge-file`")
          ->type_name("COMMAND");
      which->require_option(1);
      return Run([this] {
        if (!newest_ && !keep_both_) {
          return MergeCommand(flags_, path_, value_);
        }
        return ConflictsCommand(
            flags_, path_,
            newest_ ? admin::ConflictsRequest::NEWEST : admin::ConflictsRequest::KEEP_BOTH);
      });
    });
  }

  void AddCare(CLI::App* app) {
    Add(app, "hints", "What nodes keep for others that were away",
        [this](CLI::App*) -> Run { return [this] { return HintsCommand(flags_); }; });
    Add(app, "verify", "Prove by sums that all homes hold the same; exit code 2 if not",
        [this](CLI::App* sub) {
          sub->add_flag("--strict", strict_, "Also where only references to chunks differ");
          return Run([this] { return VerifyCommand(flags_, strict_); });
        });
    Add(app, "wait-converged", "Wait until all homes hold the same; exit code 2 if they do not",
        [this](CLI::App* sub) {
          sub->add_option("PATH", path_,
                          "Of a mount: only until this file is the same everywhere; a directory: "
                          "until all is");
          sub->add_option("--timeout", seconds_, "Seconds (60)")->type_name("SECONDS");
          return Run([this] { return WaitConvergedCommand(flags_, path_, seconds_.value_or(60)); });
        });
    Add(app, "repair", "Compare all nodes now, and bring up to date what differs",
        [this](CLI::App*) -> Run { return [this] { return RepairCommand(flags_); }; });
    Add(app, "scrub", "Read and check every byte of the store, of every node of a cluster",
        [this](CLI::App* sub) {
          sub->add_option("--from", scrub_.from, "Go on where an interrupted one says it was")
              ->type_name("NODE/PLACE");
          sub->add_flag("--skip-files", scrub_.skip_files,
                        "Only what is needed of the files, not all of them");
          return Run([this] { return ScrubCommand(flags_, scrub_); });
        });
    CLI::App* config = AddGroup(app, "config", "The options that a daemon runs with");
    Add(config, "list", "All of them",
        [this](CLI::App*) -> Run { return [this] { return ConfigCommand(flags_, ""); }; });
    Add(config, "get", "One of them", [this](CLI::App* sub) {
      sub->add_option("NAME", name_, "As on its command line, without dashes")->required();
      return Run([this] { return ConfigCommand(flags_, name_); });
    });
    Add(config, "set", "Change one while the daemon runs, until it is started anew",
        [this](CLI::App* sub) {
          sub->add_option("NAME", name_, "One that `config list` says can be set")->required();
          sub->add_option("VALUE", value_, "Its new value")->required();
          return Run([this] { return ConfigCommand(flags_, name_, value_); });
        });
    Add(app, "log-level", "What the log of a daemon says, until it is started anew",
        [this](CLI::App* sub) {
          sub->add_option("LEVEL", name_, "error, warning, info or debug; none: says which it is");
          return Run([this] { return LogLevelCommand(flags_, name_); });
        });
  }

  void AddWatching(CLI::App* app) {
    Add(app, "top", "What each node, or a mount, is doing: operations, latencies, bytes",
        [this](CLI::App* sub) {
          sub->add_option("--interval", top_.interval_seconds, "Seconds between two pictures (2)")
              ->type_name("SECONDS");
          sub->add_option("--count", top_.count, "So many pictures (until interrupted)");
          return Run([this] { return TopCommand(flags_, top_); });
        });
    Add(app, "profile", "What a mount is asked for some seconds, and what took long",
        [this](CLI::App* sub) {
          sub->add_option("MOUNTPOINT", path_, "A mount point")->required();
          sub->add_option("--seconds", seconds_, "How long to look (5)")->type_name("SECONDS");
          return Run([this] { return ProfileCommand(flags_, path_, seconds_.value_or(5)); });
        });
    Add(app, "trace",
        "Who asks whom in a cluster for one operation on a file, and how long it takes",
        [this](CLI::App* sub) {
          sub->add_option("PATH", path_, "A file or directory of a mount")->required();
          sub->add_option("--seconds", seconds_,
                          "Watch what others do to it so long, and do nothing to it")
              ->type_name("SECONDS");
          sub->footer("It gets the permissions that it has, which changes its ctime.");
          return Run([this] { return TraceCommand(flags_, path_, seconds_); });
        });
    Add(app, "bench", "Measure what a directory can do, on any filesystem", [this](CLI::App* sub) {
      sub->add_option("DIRECTORY", bench_.directory, "Nothing stays in it")->required();
      sub->add_option("--size", bench_.size, "Of the large file (256M)")->type_name("SIZE");
      sub->add_option("--files", bench_.files, "How many small ones (1000)");
      return Run([this] { return BenchCommand(flags_, bench_); });
    });
    Add(app, "metrics", "What a daemon has counted, as on its HTTP port",
        [this](CLI::App*) -> Run { return [this] { return MetricsCommand(flags_); }; });
    Add(app, "support-bundle", "Collect what helps to find out what is wrong; no content, no keys",
        [this](CLI::App* sub) {
          sub->add_option("FILE", path_, "A .tar.gz, to be made")->required();
          return Run([this] { return SupportBundleCommand(flags_, path_); });
        });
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
  FsckFlags fsck_;
  ScrubFlags scrub_;
  KeySource new_key_;
  KeyFlags key_;
  bool for_encryption_ = false;
  KvFlags kv_;
  PlanFlags plan_;
  BackupFlags backup_;
  QuotaFlags quota_;
  TopFlags top_;
  bool strict_ = false;
  bool svg_ = false;
  BenchFlags bench_;
  std::optional<double> seconds_;
  std::string name_;
  std::string value_;
  bool watch_ = false;
  bool wait_ = false;
  bool newest_ = false;
  bool keep_both_ = false;
  std::string path_;
  std::string chosen_;
  Run run_;
};

int Main(int argc, char** argv) {
  CLI::App app("kvfs-admin: looks after a store of kvfs", "kvfs-admin");
  Commands commands(&app);
  if (DescribeItself(app, {8, kVersion, "kvfs(1), kvfsd(8)"}, argc, argv)) {
    return kExitOk;
  }
  if (const auto code = ParseCommandLine(&app, argc, argv)) {
    return *code;
  }
  const Result<int> code = commands.Execute();
  if (!code.ok()) {
    std::fprintf(stderr, "kvfs-admin %s: %s\n", commands.chosen().c_str(),
                 code.error().message().c_str());
    return kExitFailed;
  }
  return *code;
}

}  // namespace
}  // namespace kvfs::tools

int main(int argc, char** argv) { return kvfs::tools::Main(argc, argv); }
