#include "tools/mount/mount_options.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "tools/common/cli/size.h"
#include "tools/common/os/text_input.h"
#include "tools/common/server/http_server.h"
#include "tools/mount/option_words.h"

namespace kvfs::tools {
namespace {

constexpr uint64_t kMinMemory = 64u << 20;
constexpr uint64_t kMaxMemory = uint64_t{1} << 40;
constexpr uint64_t kMinCapacity = 256u << 20;
constexpr uint64_t kMinBandwidth = 64U << 10;

// Understood by mount(2) through libfuse.
constexpr std::array kKernelFlags = std::to_array<std::string_view>(
    {"suid", "nosuid", "dev", "nodev", "exec", "noexec", "sync", "async", "dirsync"});
// libfuse knows none of these, so only root's mounts get them. The first three change nothing.
constexpr std::array kRootFlags =
    std::to_array<std::string_view>({"nodiratime", "strictatime", "lazytime", "nosymfollow"});
constexpr std::array kKernelValues =
    std::to_array<std::string_view>({"context", "fscontext", "defcontext", "rootcontext"});
// What fstab, mount(8) and systemd say to each other, and names of what happens anyway.
constexpr std::array kIgnored = std::to_array<std::string_view>(
    {"defaults",   "auto",          "noauto",     "nofail",    "user",     "nouser",
     "users",      "owner",         "group",      "_netdev",   "diratime", "subtype=kvfs",
     "norelatime", "nostrictatime", "nolazytime", "symfollow", "iversion", "noiversion",
     "nomand",     "silent",        "loud"});

template <size_t N>
bool OneOf(const std::array<std::string_view, N>& words, std::string_view word) {
  return std::find(words.begin(), words.end(), word) != words.end();
}

Status WithoutMeaning(std::string_view word) {
  return Status::NotFound("unknown mount option '" + std::string(word) +
                          "'; see `kvfs mount --help`");
}

Status ParseCount(std::string_view word, std::string_view value, const char* what, uint32_t least,
                  uint32_t most, uint32_t* count) {
  const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), *count);
  if (error != std::errc() || end != value.data() + value.size() || *count < least ||
      *count > most) {
    return Status::InvalidArgument("'" + std::string(word) + "': " + what + " must be between " +
                                   std::to_string(least) + " and " + std::to_string(most));
  }
  return Status::Ok();
}

Status ParseSeconds(std::string_view word, std::string_view value, double* seconds) {
  double parsed = 0;
  const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), parsed);
  if (error != std::errc() || end != value.data() + value.size() ||
      !(parsed >= 0 && parsed <= 1e9)) {
    return Status::InvalidArgument("'" + std::string(word) +
                                   "': expected a number of seconds, such as 5 or 0.5");
  }
  *seconds = parsed;
  return Status::Ok();
}

Status ParseDays(std::string_view word, std::string_view value, int64_t* micros) {
  constexpr double kMostDays = 3650;
  double days = 0;
  if (!ParseSeconds(word, value, &days).ok() || days > kMostDays) {  // a number, too
    return Status::InvalidArgument("'" + std::string(word) +
                                   "': the value must be between 0 and 3650 days");
  }
  *micros = static_cast<int64_t>(days * 86'400e6);
  return Status::Ok();
}

Status ParseChoice(std::string_view word, std::string_view value, const std::string& off,
                   const std::string& on, bool* is_on) {
  if (value != off && value != on) {
    return Status::InvalidArgument("'" + std::string(word) + "': expected " + off + " or " + on);
  }
  *is_on = value == on;
  return Status::Ok();
}

// CheckHttpAddress would advise --insecure, which a mount does not apply to HTTP.
Status CheckHttpOption(std::string_view word, const std::string& address) {
  KVFS_RETURN_IF_ERROR(CheckHttpAddress(address, /*insecure=*/true));
  if (!CheckHttpAddress(address, /*insecure=*/false).ok()) {
    return Status::InvalidArgument(
        "'" + std::string(word) +
        "': a mount serves HTTP only on a loopback address, because requests are not "
        "authenticated; use http=127.0.0.1:PORT, and an SSH tunnel for remote access");
  }
  return Status::Ok();
}

Status ParseValue(std::string_view word, std::string_view key, std::string_view value,
                  MountOptions* options) {
  if (key == "data") {
    options->data = value;
    return value.empty() ? Status::InvalidArgument("data= needs a directory") : Status::Ok();
  }
  if (key == "cache") {
    KVFS_ASSIGN_OR_RETURN(options->cache_bytes, ParseCacheSize(value));
    return Status::Ok();
  }
  if (key == "nofetch") {
    KVFS_ASSIGN_OR_RETURN(options->nofetch, ParseNofetch(value));
    return Status::Ok();
  }
  if (key == "capacity" || key == "memory" || key == "bwlimit") {
    Result<uint64_t> size = ParseSize(value);
    if (!size.ok()) {
      return size.error().Annotate("option " + std::string(key));
    }
    (key == "capacity" ? options->capacity_bytes
     : key == "memory" ? options->memory_bytes
                       : options->bandwidth_limit) = *size;
    return Status::Ok();
  }
  if (key == "encryption_key" || key == "encryption_key_command") {
    (key == "encryption_key" ? options->encryption.file : options->encryption.command) = value;
    return value.empty() ? Status::InvalidArgument("'" + std::string(word) + "' needs a value")
                         : Status::Ok();
  }
  if (key == "cluster" || key == "key" || key == "allow") {
    (key == "cluster" ? options->cluster
     : key == "key"   ? options->key_file
                      : options->allow_file) = value;
    return value.empty() ? Status::InvalidArgument("'" + std::string(word) + "' needs a value")
                         : Status::Ok();
  }
  if (key == "listen" || key == "advertise") {
    (key == "listen" ? options->listen : options->advertise) = value;
    return CheckAddress(value);
  }
  if (key == "join") {  // once for each, as a comma ends the word
    KVFS_ASSIGN_OR_RETURN(const std::vector<NodeAddress> one, ParsePeers(value));
    options->join.insert(options->join.end(), one.begin(), one.end());
    return Status::Ok();
  }
  if (key == "node_id") {
    uint32_t number = 0;
    KVFS_RETURN_IF_ERROR(ParseCount(word, value, "the node id", 1, UINT32_MAX, &number));
    options->node_id = number;
    return Status::Ok();
  }
  if (key == "http") {
    options->http = value;
    return CheckHttpOption(word, options->http);
  }
  if (key == "idmap") {
    const std::optional<fs::IdMap> ids = fs::ParseIdMap(value);
    options->fuse.ids = ids.value_or(options->fuse.ids);
    return ids.has_value() ? Status::Ok()
                           : Status::InvalidArgument(
                                 "'" + std::string(word) +
                                 "': expected none, or the local and then the stored ids as "
                                 "UID:GID/UID:GID, such as 1001:1001/1000:1000");
  }
  if (key == "fsname") {
    options->fuse.source = value;
    return Status::Ok();
  }
  if (key == "entry_timeout") {
    return ParseSeconds(word, value, &options->fuse.entry_seconds);
  }
  if (key == "negative_timeout") {
    return ParseSeconds(word, value, &options->fuse.negative_seconds);
  }
  if (key == "attr_timeout") {
    return ParseSeconds(word, value, &options->fuse.attr_seconds);
  }
  if (key == "retry") {
    return ParseSeconds(word, value, &options->retry_seconds);
  }
  if (key == "lock_lease") {
    double seconds = 0;
    KVFS_RETURN_IF_ERROR(ParseSeconds(word, value, &seconds));
    if (seconds < 3 || seconds > 3600) {
      return Status::InvalidArgument("'" + std::string(word) +
                                     "': the lease must be between 3 and 3600 seconds");
    }
    options->lock_lease_micros = static_cast<int64_t>(seconds * 1e6);
    return Status::Ok();
  }
  if (key == "fsync") {
    return ParseChoice(word, value, "disk", "majority", &options->sync_majority);
  }
  if (key == "locks") {
    return ParseChoice(word, value, "cluster", "local", &options->fuse.has_local_locks);
  }
  if (key == "read_level") {
    KVFS_ASSIGN_OR_RETURN(options->levels.read, replication::ParseLevel(value));
    return Status::Ok();
  }
  if (key == "write_level") {
    KVFS_ASSIGN_OR_RETURN(options->levels.write, replication::ParseLevel(value));
    return Status::Ok();
  }
  if (key == "datacentre") {
    options->levels.datacentre = value;
    return value.empty() ? Status::InvalidArgument("datacentre= needs a name") : Status::Ok();
  }
  if (key == "trash") {
    return ParseDays(word, value, &options->trash_micros);
  }
  if (key == "gc") {
    return ParseDays(word, value, &options->gc_micros);
  }
  if (key == "log_format") {
    KVFS_ASSIGN_OR_RETURN(options->log_format, ParseLogFormat(value));
    return Status::Ok();
  }
  if (key == "slow_log_millis") {
    KVFS_ASSIGN_OR_RETURN(options->slow_log_millis, ParseSlowMillis(value));
    return Status::Ok();
  }
  if (key == "threads") {
    return ParseCount(word, value, "the number of threads", 1, 256, &options->fuse.threads);
  }
  if (key == "poll_micros") {
    return ParseCount(word, value, "the number of microseconds", 0, 1000,
                      &options->fuse.poll_micros);
  }
  if (OneOf(kKernelValues, key)) {
    options->kernel.emplace_back(word);
    return Status::Ok();
  }
  return WithoutMeaning(word);
}

// Fails with kNotFound for an unknown option.
Status ParseWord(std::string_view word, MountOptions* options) {
  if (const size_t equals = word.find('='); equals != std::string_view::npos) {
    options->explicit_names.emplace(word.substr(0, equals));
    return ParseValue(word, word.substr(0, equals), word.substr(equals + 1), options);
  }
  if (word == "ro") {
    options->read_only = true;
  } else if (word == "rw") {
    options->read_only = false;
  } else if (word == "noatime") {
    options->no_atime = true;
    options->kernel.emplace_back(word);
  } else if (word == "atime" || word == "relatime") {
    options->no_atime = false;
    std::erase(options->kernel, "noatime");
  } else if (word == "nonempty") {
    options->nonempty = true;
  } else if (word == "allow_other") {
    options->allow_other = true;
  } else if (word == "default_permissions") {
    options->default_permissions = true;
  } else if (word == "local_first") {
    options->local_first = true;
  } else if (word == "staged") {
    options->staged = true;
  } else if (word == "insecure") {
    options->insecure = true;
  } else if (word == "writeback") {
    options->fuse.writeback = true;
  } else if (word == "cache_readdir") {
    options->fuse.cache_readdir = true;
  } else if (word == "cto" || word == "nocto") {
    options->is_close_to_open = word == "cto";
  } else if (word == "events" || word == "noevents") {
    options->wants_events = word == "events";
  } else if (word == "sloppy") {
    options->is_sloppy = true;
  } else if (OneOf(kKernelFlags, word) || OneOf(kRootFlags, word)) {
    options->kernel.emplace_back(word);
  } else {
    return WithoutMeaning(word);
  }
  return Status::Ok();
}

// Sets the cache time-outs that were not given explicitly. A listing has no time-out, so any
// explicit one turns the kernel's cache of listings off. At a strict read level the kernel must
// cache nothing, because a cached answer may be stale.
void SetDefaultTimeouts(MountOptions* options) {
  constexpr size_t kMaxQuorumNotifications = 10'000;
  const auto is_explicit = [options](std::string_view name) {
    return options->explicit_names.contains(name);
  };
  fs::FuseOptions& fuse = options->fuse;
  const bool is_quorum = options->is_shared() && !options->local_first;
  fuse.max_notifications = is_quorum ? kMaxQuorumNotifications : SIZE_MAX;
  fuse.keeps_until_told = !is_quorum && !is_explicit("entry_timeout") &&
                          !is_explicit("attr_timeout") && !is_explicit("negative_timeout");
  const bool is_long = fuse.keeps_until_told || !options->is_shared();
  const auto set_default = [&](std::string_view name, double brief, double fs::FuseOptions::*field) {
    if (!is_explicit(name)) {
      fuse.*field = is_long ? fs::FuseOptions().*field : brief;
    }
  };
  const bool is_strict = options->levels.read.has_value() && !IsWeak(*options->levels.read);
  set_default("entry_timeout", is_strict ? 0 : 1, &fs::FuseOptions::entry_seconds);
  set_default("attr_timeout", is_strict ? 0 : 1, &fs::FuseOptions::attr_seconds);
  set_default("negative_timeout", 0, &fs::FuseOptions::negative_seconds);
}

void Share(MountOptions* options) {
  options->fuse.is_shared = true;
  SetDefaultTimeouts(options);
}

}  // namespace

void UseOwnNode(std::string listen, MountOptions* options) {
  options->listen = std::move(listen);
  Share(options);
}

void UsePeers(std::vector<NodeAddress> peers, MountOptions* options) {
  options->peers = std::move(peers);
  Share(options);
}

Status ParseMountOption(std::string_view word, MountOptions* options) {
  if (word.empty() || OneOf(kIgnored, word) || word.starts_with("x-") ||
      word.starts_with("comment=")) {
    return Status::Ok();
  }
  const Status parsed = ParseWord(word, options);
  if (parsed.code() == Code::kNotFound) {
    return options->is_sloppy ? Status::Ok() : Status::InvalidArgument(parsed.message());
  }
  KVFS_RETURN_IF_ERROR(parsed);
  options->words.emplace_back(word);
  SetDefaultTimeouts(options);
  return Status::Ok();
}

Status ParseMountOptions(std::string_view list, MountOptions* options) {
  for (const std::string& word : SplitOptionList(list)) {
    KVFS_RETURN_IF_ERROR(ParseMountOption(word, options));
  }
  return Status::Ok();
}

Status CheckMountOptions(const MountOptions& options) {
  if (options.memory_bytes < kMinMemory || options.memory_bytes > kMaxMemory) {
    return Status::InvalidArgument("memory must be between 64 MiB and 1 TiB, not " +
                                   FormatSize(options.memory_bytes));
  }
  if (!options.peers.empty() && !options.listen.empty()) {
    return Status::InvalidArgument(
        "--peers and --listen cannot be combined; use --peers to mount as a client, or --listen "
        "with --join to make this machine a node");
  }
  if (options.listen.empty() && (!options.join.empty() || options.staged || options.insecure)) {
    return Status::InvalidArgument(
        "--join, --staged and --insecure apply only to a mount that is also a node; remove them, "
        "or use --listen HOST:PORT");
  }
  if (options.listen.empty() && options.node_id != 0) {
    return Status::InvalidArgument("--node-id (node_id=) needs --listen HOST:PORT");
  }
  if (options.listen.empty() && !options.advertise.empty()) {
    return Status::InvalidArgument("--advertise (advertise=) needs --listen HOST:PORT");
  }
  if (options.listen.empty() && options.bandwidth_limit != 0) {
    return Status::InvalidArgument(
        "bwlimit= limits the transfers between nodes; remove it, or pass --listen HOST:PORT");
  }
  if (options.bandwidth_limit != 0 && options.bandwidth_limit < kMinBandwidth) {
    return Status::InvalidArgument(
        "bwlimit= must be at least 64 KiB per second; write it with a unit, such as 500K or 2M");
  }
  if (options.cache_bytes != 0 && !options.local_first) {
    return Status::InvalidArgument(
        "cache= is for local-first mounts; remove it, or use `kvfs join --cache`");
  }
  if (options.local_first && (options.listen.empty() || options.staged)) {
    return Status::InvalidArgument(
        "local_first needs a replica on this machine; pass --listen HOST:PORT, without --staged");
  }
  if (options.local_first &&
      (options.levels.read.has_value() || options.levels.write != replication::Level::kQuorum)) {
    return Status::InvalidArgument(
        "local_first cannot be combined with read_level or write_level; use fsync=majority to wait "
        "for other machines");
  }
  if (!options.local_first &&
      (options.explicit_names.contains("fsync") || options.explicit_names.contains("locks"))) {
    return Status::InvalidArgument("fsync= and locks= apply only with local_first; remove them");
  }
  if (options.is_shared() && (options.fuse.writeback || options.fuse.cache_readdir)) {
    return Status::InvalidArgument(
        "writeback and cache_readdir apply only to a standalone mount; remove them to mount a "
        "cluster");
  }
  if (!options.is_close_to_open && options.levels.read.has_value() &&
      !IsWeak(*options.levels.read)) {
    return Status::InvalidArgument(
        "nocto reads from the cache, which this read_level turns off; remove one of the two");
  }
  if (!options.is_shared() && !options.levels.IsDefault()) {
    return Status::InvalidArgument(
        "read_level, write_level and datacentre apply only to a quorum mount; remove them, or "
        "pass --peers or --listen");
  }
  if (!options.peers.empty() && options.capacity_bytes != 0) {
    return Status::InvalidArgument(
        "capacity cannot be combined with --peers, because a client has no store; set it on the "
        "nodes");
  }
  if (!options.peers.empty() && options.encryption.IsGiven()) {
    return Status::InvalidArgument(
        "an encryption key cannot be combined with --peers, because a client has no store; set it "
        "on the nodes");
  }
  if (options.capacity_bytes != 0 && options.capacity_bytes < kMinCapacity) {
    return Status::InvalidArgument("capacity must be at least 256 MiB, not " +
                                   FormatSize(options.capacity_bytes));
  }
  return Status::Ok();
}

std::vector<std::string> IgnoredOptionWarnings(const MountOptions& options) {
  std::vector<std::string> warnings;
  const auto warn_if = [&](bool is_ignored, const std::string& name, const char* kind) {
    if (is_ignored && options.explicit_names.contains(name)) {
      warnings.push_back("the option " + name + "= has no effect on a " + kind + " mount");
    }
  };
  for (const char* name : {"lock_lease", "gc", "write_level"}) {
    warn_if(!options.is_shared(), name, "standalone");
  }
  warn_if(options.read_only && options.is_shared(), "gc", "read-only");
  warn_if(!options.local_first, "nofetch", options.is_shared() ? "quorum" : "standalone");
  warn_if(options.read_only, "trash", "read-only");
  if (!options.is_close_to_open && (!options.is_shared() || options.local_first)) {
    warnings.emplace_back("the option nocto has no effect on a standalone or local-first mount");
  }
  for (const std::string& word : options.words) {
    if (word == "events" && !options.local_first) {
      warnings.emplace_back("the option events has an effect only on a local-first mount");
    }
    if (options.is_shared() && (word == "writeback" || word == "cache_readdir")) {
      warnings.push_back("the option " + word + " has an effect only on a standalone mount");
    }
  }
  return warnings;
}

Status ReduceForLibfuse(std::vector<std::string>* words) {
  if (std::ranges::count(*words, "nosymfollow") > 0) {
    return Status::InvalidArgument("only a mount by root can have nosymfollow; remove the option");
  }
  std::erase_if(*words, [](const std::string& word) { return OneOf(kRootFlags, word); });
  return Status::Ok();
}

std::vector<std::string> LibfuseOptions(const MountOptions& options, bool is_root) {
  std::vector<std::string> words{"default_permissions"};
  if (options.allow_other || is_root) {
    words.emplace_back("allow_other");
  }
  if (is_root) {  // as on any local file system; the options below may take them away again
    words.emplace_back("suid");
    words.emplace_back("dev");
  }
  if (options.read_only) {
    words.emplace_back("ro");
  }
  words.insert(words.end(), options.kernel.begin(), options.kernel.end());
  if (!options.fuse.ids.is_identity()) {  // another machine's user owns this user's files
    words.insert(words.end(), {"nosuid", "nodev"});
  }
  return words;
}

MemoryPlan DivideMemory(uint64_t total) {
  // The rest stays for buffers in flight, tables being built and the remembered inodes.
  const uint64_t eighth = total / 8;
  return MemoryPlan{.store = 3 * eighth,
                    .write_buffer = std::min<uint64_t>(eighth, uint64_t{16} << 30),
                    .chunk_cache = 2 * eighth,
                    .item_cache = eighth / 2,
                    .inodes = total / 2048};  // at about 300 bytes each
}

Result<uint64_t> ParseCacheSize(std::string_view text) {
  constexpr uint64_t kMinCacheBytes = 32U << 20;  // twice the largest read-ahead
  if (EqualsIgnoringCase(Trim(text), "all")) {
    return uint64_t{0};
  }
  const Result<uint64_t> size = ParseSize(text);
  KVFS_RETURN_IF_ERROR(size.status().Annotate("size of the cache"));
  return *size >= kMinCacheBytes
             ? size
             : Status::InvalidArgument(
                   "the cache must be at least 32 MiB; write its size with a unit, such as 20G");
}

}  // namespace kvfs::tools
