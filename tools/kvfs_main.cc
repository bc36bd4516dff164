// kvfs: mounts and unmounts.
#include <unistd.h>

#include <cstdio>
#include <string>
#include <vector>

#include "tools/admin/commands/copy_commands.h"
#include "tools/cluster/security.h"
#include "tools/common/cli/command_line.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/help.h"
#include "tools/common/cli/members.h"
#include "tools/common/cli/self_description.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/version.h"
#include "tools/common/os/paths.h"
#include "tools/mount/mount_command.h"
#include "tools/mount/mount_options.h"
#include "tools/mount/umount.h"

namespace kvfs::tools {
namespace {

constexpr char kFooter[] = R"(Examples:
  kvfs mount ~/kvfs                  a filesystem of this machine alone
  kvfs mount --peers 10.0.0.1:7101 /mnt/team
                                     that of a cluster, through one of its nodes
  kvfs umount ~/kvfs
`kvfs COMMAND --help` tells more; kvfs-admin looks after what is mounted.)";

constexpr char kMountFooter[] = R"(Options of -o, separated by commas:
  data=DIR, capacity=SIZE, memory=SIZE, encryption_key=FILE,
  encryption_key_command=COMMAND, cluster=NAME, key=FILE, allow=FILE,
  listen=HOST:PORT, join=HOST:PORT (once per node), node_id=N, staged, insecure
                        the same as the options above
  ro, rw                read-only, or not
  nonempty              mount over a directory that is not empty
  allow_other           let other users in (always so for root)
  trash=DAYS            how long deleted and overwritten files are kept in
                        .trash (0: not at all)
  http=HOST:PORT        where to show metrics and a web page; on this machine
                        only (nowhere)
  log_format=json       one JSON object per line of the log, for programs (text)
  slow_log_millis=N     operations that take longer are lines of the log (1000;
                        0: none)
  writeback             let the kernel hold written pages back
                        (doc/guides/mounting.md)
  cache_readdir         let the kernel keep directory listings
  threads=N             threads that read requests (4)
  poll_micros=N         look so long for the next request before sleeping (100;
                        0 saves processor time; small operations get slower)
  entry_timeout=S, attr_timeout=S, negative_timeout=S
                        how long the kernel may keep names, attributes and
                        absent names (86400; of a cluster 1, 1, 0)
  read_level=LEVEL, write_level=LEVEL
                        of a cluster: which nodes have to agree on what is read,
                        or to hold what is written: one, local-quorum, quorum,
                        each-quorum or all (quorum)
  datacentre=NAME       of a cluster: where this machine stands
  lock_lease=S          of a cluster: how long locks outlive a mount that was
                        killed (15)
  gc=DAYS               of a cluster: how often its mounts together look for
                        chunks that no file needs; 0: this one never does (7)
  fsname=NAME           what df and mount show as the source (DIR)
  [no]suid, [no]dev, [no]exec, [a]sync, dirsync, noatime, context=C,
  fscontext=C, defcontext=C, rootcontext=C
                        as in mount(8)

Examples:
  kvfs mount ~/kvfs
  kvfs mount -o trash=7 --capacity 100G --data /srv/kvfs /mnt/files
  kvfs mount --peers 10.0.0.1:7101,10.0.0.2:7101 --cluster team /mnt/team
  kvfs mount --listen 10.0.0.4:7101 --join 10.0.0.1:7101 --insecure /mnt/team

Returns when the mount answers. The daemon's log is DIR/kvfs.log; a daemon that
crashes is started again. Sizes: 4096, 512M, 1.5GiB, 2TB.
Exit codes: 0 done, 1 not done (the reason is on standard error).)";

constexpr char kUmountFooter[] =
    R"(Returns when the daemon has written everything back and is gone. A mount in use
is left alone, and who uses it is named. With --force programs that use it get
errors, the daemon has 10 seconds to write back, and is then killed: what was
neither closed nor synced may be lost.
Exit codes: 0 unmounted, 1 not.)";

constexpr char kCloneFooter[] = R"(Example:
  kvfs clone ~/kvfs/project ~/kvfs/project-before-the-upgrade

The daemon of the mount does it: no content is read or written, and it takes no
more space than names and attributes do. Owners, permissions, times, extended
attributes, holes and hard links among the files are kept. Who writes to the
mount meanwhile waits, so the copy shows one moment. Ctrl-C ends it, and nothing
of the copy is left. Only root and the user who mounted may do this.
Exit codes: 0 done, 1 not done (the reason is on standard error), 2 done, but
other mounts changed the tree meanwhile, so that its files need not be of one
moment.)";

constexpr char kSnapshotFooter[] = R"(Examples:
  kvfs snapshot ~/kvfs before-the-upgrade
  kvfs snapshot --list ~/kvfs
  cp ~/kvfs/.snapshots/before-the-upgrade/notes.txt ~/kvfs/
  kvfs snapshot --remove ~/kvfs before-the-upgrade

A snapshot is a clone that nothing can change: MOUNTPOINT/.snapshots/NAME.
Exit codes as of `kvfs clone`.)";

int Fail(const char* command, const Status& status) {
  std::fprintf(stderr, "kvfs %s: %s\n", command, status.message().c_str());
  return kExitFailed;
}

struct MountFlags {
  std::string mountpoint;
  std::string peers;
  std::string listen;
  std::string join;
  std::string node_id;
  bool staged = false;
  bool insecure = false;
  std::string cluster;
  std::string key;
  std::string allow;
  std::string encryption_key;
  std::string encryption_key_command;
  std::string data;
  std::string capacity;
  std::string memory;
  std::vector<std::string> lists;
  bool foreground = false;
};

// What only a mount of a cluster has: its name and keys, from flags or from -o.
Status SettleCluster(const MountFlags& flags, MountOptions* options) {
  for (const auto& [flag, value] :
       {std::pair{&flags.cluster, &options->cluster}, std::pair{&flags.key, &options->key_file},
        std::pair{&flags.allow, &options->allow_file}}) {
    if (!flag->empty()) {
      *value = *flag;
    }
  }
  if (!options->is_shared()) {
    return options->cluster.empty() && options->key_file.empty() && options->allow_file.empty()
               ? Status::Ok()
               : Status::InvalidArgument("cluster, key and allow go with --peers or --listen");
  }
  if (options->cluster.empty()) {
    options->cluster = kDefaultCluster;
  }
  KVFS_RETURN_IF_ERROR(ClusterIdOf(options->cluster).status());
  // Read anew by the daemon, which has another working directory; what is wrong is said here.
  KVFS_RETURN_IF_ERROR(LoadSecurity(options->key_file, options->allow_file).status());
  if (!options->key_file.empty()) {
    KVFS_ASSIGN_OR_RETURN(options->key_file, CanonicalPath(options->key_file));
    KVFS_ASSIGN_OR_RETURN(options->allow_file, CanonicalPath(options->allow_file));
  }
  return Status::Ok();
}

Status ParseFlags(const MountFlags& flags, MountOptions* options) {
  if (!flags.peers.empty()) {
    Result<std::vector<NodeAddress>> peers = ParsePeers(flags.peers);
    if (!peers.ok()) {
      return peers.error().Annotate("--peers");
    }
    UsePeers(std::move(*peers), options);
  }
  MountOptions in_lists;  // whether it is a cluster's says what the other words begin with
  for (const std::string& list : flags.lists) {
    KVFS_RETURN_IF_ERROR(ParseMountOptions(list, &in_lists));
  }
  const std::string& listen = flags.listen.empty() ? in_lists.listen : flags.listen;
  if (!listen.empty()) {
    UseOwnNode(listen, options);
  }
  for (const std::string& list : flags.lists) {
    KVFS_RETURN_IF_ERROR(ParseMountOptions(list, options));
  }
  if (!flags.node_id.empty()) {
    KVFS_RETURN_IF_ERROR(ParseMountOptions("node_id=" + flags.node_id, options));
  }
  options->listen = listen;
  options->staged = options->staged || flags.staged;
  options->insecure = options->insecure || flags.insecure;
  if (!flags.join.empty()) {
    Result<std::vector<NodeAddress>> join = ParsePeers(flags.join);
    if (!join.ok()) {
      return join.error().Annotate("--join");
    }
    options->join = std::move(*join);
  }
  KVFS_RETURN_IF_ERROR(SettleCluster(flags, options));
  for (const auto& [flag, value] :
       {std::pair{&flags.data, &options->data},
        std::pair{&flags.encryption_key, &options->encryption.file},
        std::pair{&flags.encryption_key_command, &options->encryption.command}}) {
    if (!flag->empty()) {
      *value = *flag;
    }
  }
  for (const auto& [text, name, value] :
       {std::tuple{&flags.capacity, "--capacity", &options->capacity_bytes},
        std::tuple{&flags.memory, "--memory", &options->memory_bytes}}) {
    if (!text->empty()) {
      Result<uint64_t> size = ParseSize(*text);
      if (!size.ok()) {
        return size.error().Annotate(name);
      }
      *value = *size;
    }
  }
  return CheckMountOptions(*options);
}

int RunMount(const MountFlags& flags) {
  MountOptions options;
  Status status = ParseFlags(flags, &options);
  if (status.ok()) {
    status = Mount(flags.mountpoint, options, flags.foreground);
  }
  return status.ok() ? kExitOk : Fail("mount", status);
}

int Main(int argc, char** argv) {
  CLI::App app("kvfs: a filesystem on a distributed key-value store of its own", "kvfs");
  app.formatter(std::make_shared<HelpFormatter>());
  app.require_subcommand(1);
  app.set_version_flag("--version", "kvfs " + std::string(kVersion));

  MountFlags mount_flags;
  CLI::App* mount = app.add_subcommand("mount", "Mount a store (made at the first mount)");
  mount->add_option("MOUNTPOINT", mount_flags.mountpoint, "An empty directory")->required();
  mount->add_option("-o", mount_flags.lists, "Mount options, below")
      ->allow_extra_args(false)
      ->type_name("OPTION,...");
  mount->add_flag("--foreground,-f", mount_flags.foreground,
                  "Serve in this process, log to standard error, unmount on Ctrl-C");
  mount->add_option("--memory", mount_flags.memory, "Bound on caches and buffers (512M)")
      ->type_name("SIZE");
  const auto add = [mount](const char* group, const char* name, std::string& value,
                           const char* type, const char* about) {
    mount->add_option(name, value, about)->type_name(type)->group(group);
  };
  constexpr char kStore[] = "Where the data is";
  add(kStore, "--data", mount_flags.data, "DIR",
      "The data directory (root: /var/lib/kvfs, else $XDG_DATA_HOME/kvfs or ~/.local/share/kvfs)");
  add(kStore, "--capacity", mount_flags.capacity, "SIZE",
      "Bound on its size; what df shows (the disk's)");
  add(kStore, "--encryption-key", mount_flags.encryption_key, "FILE",
      "The key that encrypts it, from `kvfs-admin keygen --encryption` (it is not encrypted)");
  add(kStore, "--encryption-key-command", mount_flags.encryption_key_command, "COMMAND",
      "Or: a command that prints this key");
  constexpr char kCluster[] = "A cluster instead";
  add(kCluster, "--peers", mount_flags.peers, "HOST:PORT,...",
      "Some of its nodes; DIR then only holds the log and what other commands need");
  add(kCluster, "--listen", mount_flags.listen, "HOST:PORT",
      "This machine is one of its nodes too, and the others reach it there; what is in DIR already "
      "stays");
  add(kCluster, "--join", mount_flags.join, "HOST:PORT,...",
      "With --listen, the first time: some nodes of the cluster that there is (none: a new one)");
  add(kCluster, "--node-id", mount_flags.node_id, "N",
      "With --join, after a lost disk: the number that this machine had (none: a new one)");
  mount
      ->add_flag("--staged", mount_flags.staged,
                 "With --join: keep nothing until `kvfs-admin join` says so")
      ->group(kCluster);
  mount
      ->add_flag("--insecure", mount_flags.insecure,
                 "With --listen: let other machines in although nothing is authenticated")
      ->group(kCluster);
  add(kCluster, "--cluster", mount_flags.cluster, "NAME", "Its name (kvfs)");
  add(kCluster, "--key", mount_flags.key, "FILE",
      "Key pair of this client, from `kvfs-admin keygen`; --peers then with numbers: "
      "1=HOST:PORT,...");
  add(kCluster, "--allow", mount_flags.allow, "FILE", "The list of the cluster's public keys");
  mount->footer(kMountFooter);

  std::string mountpoint;
  UmountOptions umount_options;
  CLI::App* umount = app.add_subcommand("umount", "Write everything back and unmount");
  umount->add_option("MOUNTPOINT", mountpoint, "Where it is mounted")->required();
  umount->add_flag("--force", umount_options.force,
                   "Take the mount away even if it is in use or does not answer");
  umount->footer(kUmountFooter);

  std::string clone_from;
  std::string clone_to;
  bool json = false;
  CLI::App* clone = app.add_subcommand("clone", "Copy a file or a tree, sharing all content");
  clone->add_option("SRC", clone_from, "A file or directory of a mount")->required();
  clone->add_option("DST", clone_to, "Its copy; where this is a directory, a name in it")
      ->required();
  clone->add_flag("--json", json, "For programs");
  clone->footer(kCloneFooter);

  SnapshotFlags snapshot_flags;
  CLI::App* snapshot = app.add_subcommand("snapshot", "Keep a tree as it is now, read-only");
  snapshot->add_option("PATH", snapshot_flags.path, "A directory of a mount, or a mount point")
      ->required();
  snapshot->add_option("NAME", snapshot_flags.name, "Of the snapshot (the time, UTC)");
  snapshot->add_flag("--list", snapshot_flags.list, "Print what snapshots the filesystem has");
  snapshot->add_flag("--remove", snapshot_flags.remove, "Remove the snapshot NAME")
      ->excludes("--list");
  snapshot->add_flag("--json", snapshot_flags.json, "For programs");
  snapshot->footer(kSnapshotFooter);

  app.add_subcommand("version", "Print the version");
  app.add_subcommand("help", "Print this");
  app.footer(kFooter);  // last: commands that are added later have it too

  if (DescribeItself(app, {1, kVersion, "kvfs-admin(8), kvfsd(8), mount(8)"}, argc, argv)) {
    return kExitOk;
  }
  if (const auto code = ParseCommandLine(&app, argc, argv)) {
    return *code;
  }
  if (app.got_subcommand("version")) {
    std::printf("kvfs %s\n", kVersion);
    return kExitOk;
  }
  if (app.got_subcommand("help")) {
    std::printf("%s", app.help().c_str());
    return kExitOk;
  }
  if (app.got_subcommand(umount)) {
    const Status status = Umount(mountpoint, umount_options);
    return status.ok() ? kExitOk : Fail("umount", status);
  }
  if (app.got_subcommand(clone)) {
    const Result<int> done = CloneCommand(clone_from, clone_to, json);
    return done.ok() ? *done : Fail("clone", done.error());
  }
  if (app.got_subcommand(snapshot)) {
    const Result<int> done = SnapshotCommand(snapshot_flags);
    return done.ok() ? *done : Fail("snapshot", done.error());
  }
  return RunMount(mount_flags);
}

}  // namespace
}  // namespace kvfs::tools

int main(int argc, char** argv) { return kvfs::tools::Main(argc, argv); }
