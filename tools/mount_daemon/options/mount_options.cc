#include "tools/mount_daemon/options/mount_options.h"

#include <algorithm>
#include <array>

#include "tools/common/cli/size.h"
#include "tools/common/os/text_input.h"
#include "tools/mount_daemon/options/mount_option_table.h"
#include "tools/mount_daemon/options/option_words.h"

namespace kvfs::tools {
namespace {

constexpr uint64_t kMinMemory = 64u << 20;
constexpr uint64_t kMaxMemory = uint64_t{1} << 40;
constexpr uint64_t kMinCapacity = 256u << 20;
constexpr uint64_t kMinBandwidth = 64U << 10;

// libfuse knows none of these, so only root's mounts get them. The first three change nothing.
constexpr std::array kRootFlags =
    std::to_array<std::string_view>({"nodiratime", "strictatime", "lazytime", "nosymfollow"});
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
  const auto set_default = [&](std::string_view name, double brief,
                               double fs::FuseOptions::*field) {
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
  const Status parsed = SetMountOption(word, options);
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
  for (const char* name : {"lock_lease", "gc", "write_level", "without_quorum"}) {
    warn_if(!options.is_shared(), name, "standalone");
  }
  warn_if(options.local_first && !options.levels.continues_without_quorum, "without_quorum",
          "local-first");
  warn_if(options.read_only && options.is_shared(), "gc", "read-only");
  warn_if(!options.local_first, "nofetch", options.is_shared() ? "quorum" : "standalone");
  warn_if(options.read_only, "trash", "read-only");
  if (!options.is_close_to_open && (!options.is_shared() || options.local_first)) {
    warnings.emplace_back("the option nocto has no effect on a standalone or local-first mount");
  }
  if (options.is_hard && (!options.is_shared() || options.local_first)) {
    warnings.emplace_back("the option hard has no effect on a standalone or local-first mount");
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
  // As on any local file system, unless other machines write to it unasked. The options below may
  // change that.
  if (is_root && options.local_first) {
    words.insert(words.end(), {"nosuid", "nodev"});
  } else if (is_root) {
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
