#include "tools/admin/commands/common/command_help.h"

#include <algorithm>
#include <cassert>

namespace kvfs::tools {
namespace {

// Whom a command asks, and so which of the common options make sense with it.
enum class Asks { kNobody, kDaemon, kCluster };

struct CommandHelp {
  std::string_view command;  // with the word before it: "keys add"
  std::string_view group;    // heading in kvfs-admin --help; empty for a subcommand
  Asks asks;
  std::string_view examples;  // lines of at most 67 columns, without "kvfs-admin"
};

constexpr std::string_view kLook = "Status";
constexpr std::string_view kMembers = "Cluster membership";
constexpr std::string_view kCare = "Checking and repair";
constexpr std::string_view kKeep = "Backups, trash and quotas";
constexpr std::string_view kSecure = "Keys";
constexpr std::string_view kDeep = "Diagnostics and settings";

constexpr CommandHelp kHelp[] = {
    {"status", kLook, Asks::kCluster,
     "status ~/kvfs                 # a mount and its cluster\n"
     "status --peer 10.0.0.1:7101   # a remote cluster\n"
     "status --watch"},
    {"top", kLook, Asks::kCluster,
     "top                           # run until Ctrl-C\n"
     "top --count 1 --json          # one sample, for scripts"},
    {"members", kLook, Asks::kCluster, "members"},
    {"ring", kLook, Asks::kCluster, "ring\nring --svg > ring.svg"},
    {"explain", kLook, Asks::kCluster,
     "explain ~/kvfs/thesis.pdf     # which nodes store the file\n"
     "explain dir:17 --peer 10.0.0.1:7101"},
    {"hints", kLook, Asks::kCluster, "hints"},
    {"clients", kLook, Asks::kCluster, "clients --peer 10.0.0.1:7101\nclients --skip-locks"},
    {"ok-to-stop", kMembers, Asks::kCluster,
     "ok-to-stop 2 && systemctl stop kvfsd\n"
     "ok-to-stop --datacentre west --timeout 600"},
    {"maintenance", kMembers, Asks::kCluster, ""},
    {"maintenance on", "", Asks::kCluster, "maintenance on 2"},
    {"maintenance off", "", Asks::kCluster, "maintenance off 2"},
    {"transfers", kMembers, Asks::kCluster, "transfers"},
    {"plan", kMembers, Asks::kCluster,
     "plan --add 4/zone=rack-2 --remove 2\nplan --replace 3=5\nplan --replicas west=2"},
    {"apply", kMembers, Asks::kCluster, "apply --add 4/zone=rack-2 --set 1/weight=2 --wait"},
    {"join", kMembers, Asks::kCluster, "join 4 5 --wait"},
    {"leave", kMembers, Asks::kCluster, "leave 2 --wait                # then stop node 2"},
    {"remove", kMembers, Asks::kCluster, "remove laptop                 # also one of only two"},
    {"replace", kMembers, Asks::kCluster, "replace 3=5 --wait            # node 3 may be dead"},
    {"abort", kMembers, Asks::kCluster, "abort"},
    {"recover", kMembers, Asks::kCluster, "recover --dry-run\nrecover"},
    {"salvage", kMembers, Asks::kNobody, "salvage /srv/kvfs"},
    {"verify", kCare, Asks::kCluster, "verify && echo replicas are in sync"},
    {"wait-converged", kCare, Asks::kCluster,
     "wait-converged --timeout 300\nwait-converged ~/kvfs/thesis.pdf"},
    {"repair", kCare, Asks::kCluster, "repair"},
    {"scrub", kCare, Asks::kCluster,
     "scrub\nscrub --from 2/23808          # resume an interrupted scrub"},
    {"fsck", kCare, Asks::kCluster,
     "fsck ~/kvfs\nfsck --repair /var/lib/kvfs   # unmount it first\n"
     "fsck --repair --peer 10.0.0.1:7101"},
    {"gc", kCare, Asks::kCluster, "gc ~/kvfs"},
    {"conflicts", kCare, Asks::kDaemon, ""},
    {"conflicts list", "", Asks::kDaemon, "conflicts list ~/kvfs"},
    {"conflicts show", "", Asks::kDaemon, "conflicts show ~/kvfs/plan.txt"},
    {"conflicts ancestor", "", Asks::kDaemon, "conflicts ancestor ~/kvfs/plan.txt"},
    {"conflicts diff", "", Asks::kDaemon, "conflicts diff ~/kvfs/plan.txt"},
    {"conflicts resolve", "", Asks::kDaemon,
     "conflicts resolve --merge --markers ~/kvfs/plan.txt\n"
     "conflicts resolve --git ~/kvfs/project\n"
     "conflicts resolve --newest ~/kvfs/plan.txt\n"
     "conflicts resolve --merge 'git merge-file' ~/kvfs/plan.txt"},
    {"backup", kKeep, Asks::kNobody, "backup ~/kvfs /media/disk/backups"},
    {"restore", kKeep, Asks::kNobody,
     "restore /media/disk/backups ~/restored\n"
     "restore /media/disk/backups /mnt/new --name 20260131T120000Z"},
    {"backups", kKeep, Asks::kNobody,
     "backups /media/disk/backups\nbackups /media/disk/backups --verify"},
    {"export", kKeep, Asks::kNobody, "export /var/lib/kvfs /media/disk/files"},
    {"trash", kKeep, Asks::kNobody, ""},
    {"trash list", "", Asks::kNobody, "trash list ~/kvfs"},
    {"trash restore", "", Asks::kNobody, "trash restore ~/kvfs/thesis.pdf"},
    {"trash empty", "", Asks::kNobody, "trash empty ~/kvfs"},
    {"quota", kKeep, Asks::kNobody,
     "quota ~/kvfs/photos           # show the limits and usage\n"
     "quota ~/kvfs/photos --bytes 10G --files 100000"},
    {"checkpoint", kKeep, Asks::kDaemon, "checkpoint /var/lib/kvfs-copy"},
    {"keygen", kSecure, Asks::kNobody, "keygen /etc/kvfs/node.key\nkeygen --encryption ~/kvfs.key"},
    {"keys", kSecure, Asks::kCluster, ""},
    {"keys list", "", Asks::kCluster, "keys list"},
    {"keys add", "", Asks::kCluster,
     "keys add 3d9e... --name laptop\n"
     "keys add a1c4... --name guest --subtree /projects/a --read-only"},
    {"keys remove", "", Asks::kCluster, "keys remove laptop"},
    {"rotate-key", kSecure, Asks::kDaemon,
     "rotate-key --data DIR --encryption-key old.key --new-key new.key"},
    {"profile", kDeep, Asks::kNobody, "profile ~/kvfs --seconds 10"},
    {"trace", kDeep, Asks::kCluster,
     "trace ~/kvfs/thesis.pdf\n"
     "trace ~/kvfs/thesis.pdf --seconds 10  # watch other programs"},
    {"bench", kDeep, Asks::kNobody,
     "bench ~/kvfs\nbench /tmp                    # compare with a local disk"},
    {"metrics", kDeep, Asks::kDaemon, "metrics | grep request_seconds"},
    {"config", kDeep, Asks::kDaemon, ""},
    {"config list", "", Asks::kDaemon, "config list"},
    {"config get", "", Asks::kDaemon, "config get memory"},
    {"config set", "", Asks::kDaemon, "config set slow_log_millis 100\nconfig set move-rate 200M"},
    {"log-level", kDeep, Asks::kDaemon, "log-level debug"},
    {"support-bundle", kDeep, Asks::kDaemon, "support-bundle kvfs.tar.gz"},
    {"engine", kDeep, Asks::kDaemon, ""},
    {"engine stats", "", Asks::kDaemon, "engine stats"},
    {"engine dump", "", Asks::kNobody, "engine dump /var/lib/kvfs/MANIFEST-000001"},
    {"kv", kDeep, Asks::kCluster, ""},
    {"kv get", "", Asks::kCluster, "kv get some key\nkv get some key --versions -r 1"},
    {"kv put", "", Asks::kCluster, "kv put some key value -w 3\nkv put some key --file photo.jpg"},
    {"kv delete", "", Asks::kCluster, "kv delete some key"},
    {"kv scan", "", Asks::kCluster, "kv scan dir:1 --limit 10"},
};

const CommandHelp& HelpOf(std::string_view command) {
  const auto* const found = std::find_if(std::begin(kHelp), std::end(kHelp),
                                         [&](const auto& help) { return help.command == command; });
  assert(found != std::end(kHelp));
  return *found;
}

std::string Examples(std::string_view lines) {
  std::string out = lines.find('\n') == std::string_view::npos ? "Example:" : "Examples:";
  for (size_t begin = 0; begin <= lines.size();) {
    const size_t end = std::min(lines.find('\n', begin), lines.size());
    out += "\n  kvfs-admin " + std::string(lines.substr(begin, end - begin));
    begin = end + 1;
  }
  return out;
}

}  // namespace

void AddCommonOptions(AdminFlags* flags, bool is_shown, CLI::App* command) {
  command->add_flag("--json", flags->json, "Print JSON (see doc/reference/json.md)");
  const auto add = [&](const char* option, std::string& value, const char* type, const char* what) {
    command->add_option(option, value, what)
        ->type_name(type)
        ->group(is_shown ? "Connection options" : "");
  };
  add("--data", flags->store, "DIR", "Mount point or data directory of a local daemon");
  add("--peer", flags->peer, "HOST:PORT", "Connect to this cluster node");
  add("--cluster", flags->cluster, "NAME", "Cluster name, with --peer (default: kvfs)");
  add("--key", flags->key, "FILE", "Key pair to authenticate with; write --peer as NODE=HOST:PORT");
  add("--allow", flags->allow, "FILE", "File that lists the cluster's public keys");
}

CLI::App* AddGroup(CLI::App* app, AdminFlags* flags, const std::string& name,
                   const std::string& about) {
  CLI::App* const command = app->add_subcommand(name, about);
  const CommandHelp& help = HelpOf(name);
  command->group(std::string(help.group));
  command->require_subcommand(1);
  AddCommonOptions(flags, help.asks != Asks::kNobody, command);
  return command;
}

void Complete(const std::string& words, AdminFlags* flags, CLI::App* command) {
  const CommandHelp& help = HelpOf(words);
  // A subcommand would otherwise inherit the heading under which its parent is listed.
  command->group(help.group.empty() ? "Commands" : std::string(help.group));
  const auto words_after =
      command->get_options([](const CLI::Option* option) { return option->get_positional(); });
  if (help.asks != Asks::kNobody && words_after.empty()) {
    command->add_option("DIR", flags->store, "Mount point or data directory (same as --data)");
  }
  AddCommonOptions(flags, help.asks != Asks::kNobody, command);
  const std::string footer = command->get_footer();
  command->footer(footer + (footer.empty() ? "" : "\n\n") + Examples(help.examples));
}

}  // namespace kvfs::tools
