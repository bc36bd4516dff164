#include "tools/mount_daemon/options/mount_option_table.h"

#include <charconv>
#include <optional>

#include "tools/common/cli/nearest.h"
#include "tools/common/cli/size.h"
#include "tools/common/server/http_server.h"
#include "tools/kvfsd/ssh_forwarder.h"
#include "tools/mount_daemon/options/option_words.h"

namespace kvfs::tools {
namespace {

constexpr bool kNotRemembered = false;

// Returns nullopt unless all of `text` is a number in the range.
template <typename Number>
std::optional<Number> NumberIn(std::string_view text, Number least, Number most) {
  Number number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  const bool is_whole = error == std::errc() && end == text.data() + text.size();
  return is_whole && number >= least && number <= most ? std::optional(number) : std::nullopt;
}

template <typename T>
OptionSetter SetCount(T* to, uint32_t least, uint32_t most) {
  return [=](std::string_view value) {
    const std::optional<uint32_t> count = NumberIn(value, least, most);
    *to = count.value_or(*to);
    return count ? Status::Ok()
                 : Status::InvalidArgument("the number must be between " + std::to_string(least) +
                                           " and " + std::to_string(most));
  };
}

Result<double> ParseSeconds(std::string_view value) {
  if (const std::optional<double> seconds = NumberIn(value, 0.0, 1e9)) {
    return *seconds;
  }
  return Status::InvalidArgument("expected a number of seconds, such as 5 or 0.5");
}

// These two return microseconds.
Result<int64_t> ParseDays(std::string_view value) {
  if (const std::optional<double> days = NumberIn(value, 0.0, 3650.0)) {
    return static_cast<int64_t>(*days * 86'400e6);
  }
  return Status::InvalidArgument("expected a number without a unit, from 0 to 3650 days");
}

Result<int64_t> ParseLease(std::string_view value) {
  if (const std::optional<double> seconds = NumberIn(value, 3.0, 3600.0)) {
    return static_cast<int64_t>(*seconds * 1e6);
  }
  return Status::InvalidArgument("the lease must be between 3 and 3600 seconds");
}

Result<std::string> ParseAnyText(std::string_view value) { return std::string(value); }

Result<std::string> ParseOwnAddress(std::string_view value) {
  KVFS_RETURN_IF_ERROR(CheckAddress(value));
  return std::string(value);
}

// CheckHttpAddress would advise --insecure, which a mount does not apply to HTTP.
Result<std::string> ParseHttpAddress(std::string_view value) {
  const std::string address(value);
  KVFS_RETURN_IF_ERROR(CheckHttpAddress(address, /*insecure=*/true));
  if (!CheckHttpAddress(address, /*insecure=*/false).ok()) {
    return Status::InvalidArgument(
        "a mount serves HTTP only on a loopback address, because requests are not "
        "authenticated; use http=127.0.0.1:PORT, and an SSH tunnel for remote access");
  }
  return address;
}

Result<fs::IdMap> ParseIds(std::string_view value) {
  if (const std::optional<fs::IdMap> ids = fs::ParseIdMap(value)) {
    return *ids;
  }
  return Status::InvalidArgument(
      "expected none, or the local and then the stored ids as UID:GID/UID:GID, such as "
      "1001:1001/1000:1000");
}

OptionSetter SetChoice(bool* is_on, const std::string& off, const std::string& on) {
  return [=](std::string_view value) {
    *is_on = value == on;
    return value == on || value == off ? Status::Ok()
                                       : Status::InvalidArgument("expected " + off + " or " + on);
  };
}

// The option may be repeated, since a comma ends a word.
OptionSetter AddSeeds(std::vector<NodeAddress>* seeds) {
  return [seeds](std::string_view value) -> Status {
    KVFS_ASSIGN_OR_RETURN(const std::vector<NodeAddress> more, ParsePeers(value));
    seeds->insert(seeds->end(), more.begin(), more.end());
    return Status::Ok();
  };
}

OptionSetter SetNoAtime(MountOptions* o, bool is_on) {
  return [o, is_on](std::string_view /*value*/) {
    o->no_atime = is_on;
    std::erase(o->kernel, "noatime");
    o->kernel.insert(o->kernel.end(), is_on ? 1 : 0, "noatime");
    return Status::Ok();
  };
}

// Returns the row of an option that mount(2) gets as it is.
OptionRow ForKernel(MountOptions* o, std::string_view name, std::string_view value_name = "") {
  const auto pass_on = [=](std::string_view value) {
    o->kernel.push_back(std::string(name) + (value_name.empty() ? "" : "=") + std::string(value));
    return Status::Ok();
  };
  return {name, value_name, pass_on, ""};
}

OptionGroup GeneralWords(MountOptions* o) {
  return {"Options for every mount",
          {
              {"ro", "", SetSwitch(&o->read_only), ""},
              {"rw", "", SetSwitch(&o->read_only, false),
               "Mount read-only or read-write (default: rw)"},
              {"nonempty", "", SetSwitch(&o->nonempty), "Allow a mount point that is not empty"},
              {"allow_other", "", SetSwitch(&o->allow_other),
               "Allow access by other users (always on for root)"},
              {"noallow_root", "", SetSwitch(&o->keeps_root_out),
               "Keep root out of a user's mount (default: root may enter if /etc/fuse.conf has "
               "user_allow_other)"},
              {"idmap", "UID:GID/UID:GID", SetParsed(&o->fuse.ids, ParseIds),
               "Store this machine's user and group (first) under other ids; `kvfs join` sets it "
               "(default: none)"},
              {"trash", "DAYS", SetParsed(&o->trash_micros, ParseDays),
               "Keep deleted and overwritten files in .trash for this long (default: 0, off)"},
              {"http", "HOST:PORT", SetParsed(&o->http, ParseHttpAddress),
               "Serve metrics and a status page on this loopback address (default: off)"},
              {"log_format", "FORMAT", SetParsed(&o->log_format, ParseLogFormat),
               "Log as text or json (default: text)"},
              {"slow_log_millis", "N", SetParsed(&o->slow_log_millis, ParseSlowMillis),
               "Log operations slower than N milliseconds (default: 1000; 0 is off)"},
              {"threads", "N", SetCount(&o->fuse.threads, 1, 256),
               "Threads that read FUSE requests (default: 4)"},
              {"poll_micros", "N", SetCount(&o->fuse.poll_micros, 0, 1000),
               "Poll N microseconds for the next request before sleeping (default: 100); 0 saves "
               "CPU time but slows small operations"},
              {"entry_timeout", "S", SetParsed(&o->fuse.entry_seconds, ParseSeconds), ""},
              {"attr_timeout", "S", SetParsed(&o->fuse.attr_seconds, ParseSeconds), ""},
              {"negative_timeout", "S", SetParsed(&o->fuse.negative_seconds, ParseSeconds),
               "Seconds for which the kernel caches names, attributes and missing names (default: "
               "86400; on a quorum mount 1, 1 and 0)"},
              {"fsname", "NAME", SetParsed(&o->fuse.source, ParseAnyText),
               "Source shown by df and mount (default: the data directory)"},
              ForKernel(o, "suid"),
              ForKernel(o, "nosuid"),
              ForKernel(o, "dev"),
              ForKernel(o, "nodev"),
              ForKernel(o, "exec"),
              ForKernel(o, "noexec"),
              ForKernel(o, "sync"),
              ForKernel(o, "async"),
              ForKernel(o, "dirsync"),
              ForKernel(o, "nodiratime"),
              ForKernel(o, "strictatime"),
              ForKernel(o, "lazytime"),
              ForKernel(o, "nosymfollow"),
              ForKernel(o, "context", "C"),
              ForKernel(o, "fscontext", "C"),
              ForKernel(o, "defcontext", "C"),
              ForKernel(o, "rootcontext", "C"),
              {"noatime", "", SetNoAtime(o, true), ""},
              {"atime", "", SetNoAtime(o, false), ""},
              {"relatime", "", SetNoAtime(o, false), ""},
              {"default_permissions", "", SetSwitch(&o->default_permissions), ""},
              {"sloppy", "", SetSwitch(&o->is_sloppy), "See mount(8)", kNotRemembered},
          }};
}

OptionGroup StandaloneWords(MountOptions* o) {
  return {
      "Options for standalone mounts",
      {
          {"writeback", "", SetSwitch(&o->fuse.writeback),
           "Let the kernel buffer written pages; see doc/guides/mounting.md for the risks",
           kNotRemembered},
          {"cache_readdir", "", SetSwitch(&o->fuse.cache_readdir),
           "Let the kernel cache directory listings although a time-out is given", kNotRemembered},
      }};
}

OptionGroup ClusterWords(MountOptions* o) {
  return {
      "Options for quorum and local-first mounts",
      {
          {"retry", "S", SetParsed(&o->retry_seconds, ParseSeconds),
           "Keep trying to mount for S seconds while the nodes do not answer; not with "
           "--foreground (default: 0)"},
          {"soft", "", SetSwitch(&o->is_hard, false), ""},
          {"hard", "", SetSwitch(&o->is_hard),
           "With hard, calls on a quorum mount wait until enough nodes answer, instead of failing "
           "with ETIMEDOUT (default: soft)"},
          {"cto", "", SetSwitch(&o->is_close_to_open), ""},
          {"nocto", "", SetSwitch(&o->is_close_to_open, false),
           "With nocto, open files for reading without asking the nodes; they may be up to two "
           "seconds old (default: cto)"},
          {"read_level", "LEVEL", SetParsed(&o->levels.read, replication::ParseLevel), ""},
          {"write_level", "LEVEL", SetParsed(&o->levels.write, replication::ParseLevel),
           "Consistency level of a quorum mount: one, local-quorum, quorum, each-quorum or all "
           "(default: quorum)"},
          {"without_quorum", "refuse|continue",
           SetChoice(&o->levels.continues_without_quorum, "refuse", "continue"),
           "Whether a quorum mount changes a directory whose majority it cannot reach; continue "
           "can cause conflicts (default: refuse)"},
          {"datacentre", "NAME", SetText(&o->levels.datacentre), "Datacentre of this machine"},
          {"lock_lease", "S", SetParsed(&o->lock_lease_micros, ParseLease),
           "Seconds for which locks outlive a killed mount (default: 15)"},
          {"bwlimit", "SIZE", SetParsed(&o->bandwidth_limit, ParseSize),
           "With --listen: bytes per second of background transfer, in each direction (default: "
           "unlimited)"},
          {"gc", "DAYS", SetParsed(&o->gc_micros, ParseDays),
           "Period of the search for unused chunks, which the mounts share (default: 7; 0 opts "
           "out)"},
      }};
}

OptionGroup LocalFirstWords(MountOptions* o) {
  return {"Options for local-first mounts",
          {
              {"local_first", "", SetSwitch(&o->local_first),
               "With --listen: work on this machine's replica, online or not, and send changes in "
               "the background; see doc/guides/machines.md"},
              {"cache", "SIZE", SetParsed(&o->cache_bytes, ParseCacheSize),
               "Keep only this much content; see `kvfs cache --help` (default: all)"},
              {"nofetch", "NAME:...", SetParsed(&o->nofetch, ParseNofetch),
               "With cache: programs that may not fetch content (default: common thumbnailers and "
               "indexers)"},
              {"fsync", "disk|majority", SetChoice(&o->sync_majority, "disk", "majority"),
               "What fsync waits for (default: disk)"},
              {"locks", "cluster|local", SetChoice(&o->fuse.has_local_locks, "cluster", "local"),
               "Whether file locks exclude other machines too (default: cluster)"},
              {"tunnel", "USER@HOST", SetParsed(&o->tunnel, ParseTunnel),
               "Meet the other machines at this SSH server; see `kvfs tunnel --help`"},
              {"beacon", "on|off", SetChoice(&o->uses_beacons, "off", "on"),
               "Whether to find the other machines by broadcasts (default: on)"},
              {"events", "", SetSwitch(&o->wants_events), ""},
              {"noevents", "", SetSwitch(&o->wants_events, false),
               "Whether other machines' changes raise inotify events (default: events)"},
          }};
}

std::vector<OptionRow> AllMountOptions(MountOptions* options) {
  std::vector<OptionRow> rows;
  for (const OptionTable& table : {MountFlagTable(options), MountWordTable(options)}) {
    for (const OptionGroup& group : table) {
      rows.insert(rows.end(), group.rows.begin(), group.rows.end());
    }
  }
  return rows;
}

std::optional<OptionRow> FindMountOption(std::string_view name, MountOptions* options) {
  const std::vector<OptionRow> rows = AllMountOptions(options);
  const auto row = std::ranges::find(rows, name, &OptionRow::name);
  return row == rows.end() ? std::nullopt : std::optional(*row);
}

// Returns what to do about a word that is no option. `row` has its name, if any does.
std::string AdviceFor(std::string_view name, const std::optional<OptionRow>& row) {
  if (row.has_value()) {
    return "write it as " + std::string(name) + (row->value_name.empty() ? "" : "=") +
           std::string(row->value_name);
  }
  MountOptions unused;
  std::vector<std::string> known;
  for (const OptionRow& one : AllMountOptions(&unused)) {
    known.emplace_back(one.name);
  }
  const std::string nearest = NearestIfNear(name, known);
  return nearest.empty() ? "see `kvfs mount --help`" : "did you mean " + nearest + "?";
}

}  // namespace

OptionTable MountFlagTable(MountOptions* options) {
  MountOptions* const o = options;
  return {
      {"Storage options",
       {
           {"data", "DIR", SetText(&o->data),
            "Data directory (default: /var/lib/kvfs for root, otherwise $XDG_DATA_HOME/kvfs or "
            "~/.local/share/kvfs)",
            kNotRemembered},
           {"capacity", "SIZE", SetParsed(&o->capacity_bytes, ParseSize),
            "Size limit of the data directory, shown by df (default: the size of the disk)"},
           {"memory", "SIZE", SetParsed(&o->memory_bytes, ParseSize),
            "Memory limit for caches and buffers (default: 512M)"},
           {"encryption_key", "FILE", SetText(&o->encryption.file),
            "Encrypt the data directory with this key, from `kvfs keygen --encryption` "
            "(default: no encryption)",
            kNotRemembered},
           {"encryption_key_command", "COMMAND", SetText(&o->encryption.command),
            "Read the encryption key from the output of COMMAND", kNotRemembered},
       }},
      {"Cluster options",
       {
           {"listen", "HOST:PORT", SetParsed(&o->listen, ParseOwnAddress),
            "Also run a cluster node, listening at this address, or at all with [::]:PORT; "
            "existing data is kept"},
           {"advertise", "HOST:PORT", SetParsed(&o->advertise, ParseOwnAddress),
            "Address that other machines connect to (default: that of --listen, or for a wildcard "
            "this machine's current one)"},
           {"join", "HOST:PORT,...", AddSeeds(&o->join),
            "With --listen, on the first mount: join the cluster of these nodes (default: create a "
            "cluster)"},
           {"node_id", "N", SetCount(&o->node_id, 1, UINT32_MAX),
            "With --join, after losing a disk: the previous node id of this machine (default: a "
            "new id)",
            kNotRemembered},
           {"staged", "", SetSwitch(&o->staged),
            "With --join: store no data until `kvfs-admin join` adds this node", kNotRemembered},
           {"insecure", "", SetSwitch(&o->insecure),
            "With --listen: accept other machines without authentication; for trusted networks "
            "only",
            kNotRemembered},
           {"cluster", "NAME", SetText(&o->cluster), "Cluster name (default: kvfs)"},
           {"key", "FILE", SetText(&o->key_file),
            "Key pair of this machine, from `kvfs-admin keygen`; write each peer as NODE=HOST:PORT",
            kNotRemembered},
           {"allow", "FILE", SetText(&o->allow_file), "File that lists the cluster's public keys",
            kNotRemembered},
       }},
  };
}

OptionTable MountWordTable(MountOptions* options) {
  return {GeneralWords(options), StandaloneWords(options), ClusterWords(options),
          LocalFirstWords(options)};
}

Status SetMountOption(std::string_view word, MountOptions* options) {
  const std::string_view name = OptionName(word);
  const bool has_value = name.size() < word.size();
  const std::optional<OptionRow> row = FindMountOption(name, options);
  if (!row.has_value() || row->value_name.empty() == has_value) {
    return Status::NotFound("unknown mount option '" + std::string(word) + "'; " +
                            AdviceFor(name, row));
  }
  if (has_value) {
    options->explicit_names.emplace(name);
  }
  return row->set(has_value ? word.substr(name.size() + 1) : "")
      .Annotate("'" + std::string(word) + "'");
}

bool IsRememberedOption(std::string_view name) {
  MountOptions unused;
  const std::optional<OptionRow> row = FindMountOption(name, &unused);
  return !row.has_value() || row->is_remembered;
}

std::vector<std::string> MountWords() {
  MountOptions unused;
  std::vector<std::string> words;
  for (const OptionTable& table : {MountFlagTable(&unused), MountWordTable(&unused)}) {
    for (const OptionGroup& group : table) {
      for (const OptionRow& row : group.rows) {
        words.push_back(std::string(row.name) + (row.value_name.empty() ? "" : "="));
      }
    }
  }
  return words;
}

std::string MountWordsHelp() {
  MountOptions unused;
  std::string help =
      "Pass the options below to -o, separated by commas. It also takes the storage\n"
      "and cluster options except --peers, as in data=DIR or node_id=N; repeat join=\n"
      "for each node.\n";
  for (const OptionGroup& group : MountWordTable(&unused)) {
    help += "\n" + HelpOfWords(group);
  }
  return help;
}

}  // namespace kvfs::tools
