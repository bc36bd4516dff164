#include "tools/mount_daemon/part_options.h"

#include <spdlog/spdlog.h>
#include <unistd.h>
#include <string>
#include <utility>

#include "fs/fuse/caller/id_map.h"
#include "fs/history/restore/history.h"
#include "fs/model/types.h"
#include "kvcore/replication/quorum/level.h"
#include "tools/common/cli/size.h"
#include "tools/common/log/log_format.h"
#include "tools/mount_daemon/options/daemon_options.h"
#include "tools/mount_daemon/options/nofetch.h"
#include "tools/mount_daemon/options/option_words.h"

namespace kvfs::tools {
namespace {

constexpr int64_t kClusterOrphanMicros = 60'000'000;  // another mount may have the file open
constexpr int64_t kClusterWorkMicros = 5'000'000;
// Leaves the rest of the promised half second to the commit and the disk.
constexpr int64_t kQuietWriteMicros = 200'000;

}  // namespace

node::NodeOptions ToNodeOptions(const MountPlaces& places, const MountOptions& options) {
  node::NodeOptions node;
  node.memory_bytes = DivideMemory(options.memory_bytes).store;
  node.capacity_bytes = options.capacity_bytes;
  node.holds_reserve = true;
  node.quiet_sync_micros = node::kQuietSyncMicros;
  node.encryption_key = options.encryption_key;
  node.holder = "pid " + std::to_string(getpid()) + ", mounting it at " + places.mountpoint;
  return node;
}

fs::VfsOptions ToVfsOptions(const MountOptions& options) {
  const MemoryPlan memory = DivideMemory(options.memory_bytes);
  fs::VfsOptions vfs;
  vfs.files.write_buffer_bytes = memory.write_buffer;
  vfs.files.chunk_cache_bytes = memory.chunk_cache;
  if (options.local_first || !options.is_shared()) {
    vfs.files.quiet_micros = kQuietWriteMicros;
  }
  vfs.trash_micros = options.read_only ? 0 : options.trash_micros;
  vfs.expires_history = !options.read_only;
  if (!options.read_only && !options.is_shared()) {
    vfs.default_history_micros = fs::history::kDefaultPeriodMicros;
  }
  vfs.keeps_atime = !options.read_only && !options.no_atime;
  if (options.is_shared()) {
    vfs.is_shared = true;
    if (!options.local_first) {
      vfs.files.chunk_cache_bytes /= 2;  // makes room for the item cache and for chunks in flight
    }
    if (!options.is_close_to_open) {
      vfs.open_freshness = fs::Freshness::kRecent;
    }
    vfs.shares_locks = !options.fuse.has_local_locks;
    vfs.locks.lease_micros = options.lock_lease_micros;
    vfs.locks.warn = [](const std::string& text) { spdlog::warn("{}", text); };
    vfs.report_conflict = vfs.locks.warn;
    vfs.orphan_grace_micros = kClusterOrphanMicros;
    vfs.sweep_micros = options.read_only ? 0 : options.gc_micros;
    vfs.work_interval_micros = kClusterWorkMicros;
  }
  return vfs;
}

client::ItemCacheOptions ToCacheOptions(const MountOptions& options) {
  client::ItemCacheOptions cache;
  cache.max_bytes = DivideMemory(options.memory_bytes).item_cache;
  if (!options.is_close_to_open) {
    cache.max_value_bytes = fs::kMaxInlineBytes;
  }
  return cache;
}

ProcessAdmin::Options ShownOptions(const MountPlaces& places, const MountOptions& options) {
  ProcessAdmin::Options shown{
      {"mountpoint", places.mountpoint},
      {"data", places.data_directory},
      {kGivenOptions, JoinOptionList(options.words)},
      {"memory", FormatSize(options.memory_bytes)},
      {"threads", std::to_string(options.fuse.threads)},
      {"poll_micros", std::to_string(options.fuse.poll_micros)},
      {"writeback", options.fuse.writeback ? "true" : "false"},
      {"entry_timeout", std::to_string(options.fuse.entry_seconds)},
      {"attr_timeout", std::to_string(options.fuse.attr_seconds)},
      {"negative_timeout", std::to_string(options.fuse.negative_seconds)},
      {"trash", std::to_string(options.trash_micros / 3'600'000'000) + " hours"},
      {"idmap", fs::FormatIdMap(options.fuse.ids)},
      {"http", options.http},
      {"log_format", LogFormatName(options.log_format)}};
  if (options.peers.empty()) {
    shown.emplace_back("encryption_key", options.encryption.file);
    shown.emplace_back("encryption_key_command", options.encryption.command);
    shown.emplace_back("capacity", options.capacity_bytes == 0
                                       ? "size of the disk"
                                       : FormatSize(options.capacity_bytes));
  }
  if (!options.is_shared()) {
    return shown;
  }
  for (const auto& [name, nodes] :
       {std::pair{"peers", &options.peers}, std::pair{"join", &options.join}}) {
    std::string list;
    for (const NodeAddress& node : *nodes) {
      list += (list.empty() ? "" : ",") + (node.node == 0 ? "" : std::to_string(node.node) + "=") +
              node.address;
    }
    shown.emplace_back(name, list);
  }
  shown.emplace_back("listen", options.listen);
  shown.emplace_back("advertise", options.advertise);
  shown.emplace_back(
      "bwlimit", options.bandwidth_limit == 0 ? "unlimited" : FormatSize(options.bandwidth_limit));
  shown.emplace_back("local_first", options.local_first ? "true" : "false");
  if (options.local_first) {
    shown.emplace_back("fsync", options.sync_majority ? "majority" : "disk");
    shown.emplace_back("locks", options.fuse.has_local_locks ? "local" : "cluster");
    shown.emplace_back("nofetch", FormatNofetch(options.nofetch));
    shown.emplace_back("beacon", options.uses_beacons ? "on" : "off");
  }
  shown.emplace_back("cluster", options.cluster);
  shown.emplace_back("key", options.key_file);
  shown.emplace_back("allow", options.allow_file);
  shown.emplace_back("read_level", options.levels.read.has_value()
                                       ? std::string(LevelName(*options.levels.read))
                                       : "");
  shown.emplace_back("write_level", std::string(LevelName(options.levels.write)));
  shown.emplace_back(
      "without_quorum",
      options.local_first || options.levels.continues_without_quorum ? "continue" : "refuse");
  shown.emplace_back("cto", options.is_close_to_open ? "true" : "false");
  shown.emplace_back("datacentre", options.levels.datacentre);
  shown.emplace_back("gc", std::to_string(options.gc_micros / 3'600'000'000) + " hours");
  shown.emplace_back("lock_lease", std::to_string(options.lock_lease_micros / 1'000'000));
  return shown;
}

}  // namespace kvfs::tools
