#include "tools/mount_daemon/part_options.h"

#include <spdlog/spdlog.h>
#include <unistd.h>
#include <string>
#include <utility>

#include "fs/fuse/caller/id_map.h"
#include "fs/model/types.h"
#include "kvcore/replication/quorum/level.h"
#include "tools/common/cli/size.h"
#include "tools/common/log/log_format.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"
#include "tools/mount_daemon/options/daemon_options.h"
#include "tools/mount_daemon/options/nofetch.h"
#include "tools/mount_daemon/options/option_words.h"
#include "tools/mount_daemon/options/settings.h"

namespace kvfs::tools {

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

fs::LocalNode::Options ToLocalStoreOptions(const MountPlaces& places, const MountOptions& options) {
  return {.node = ToNodeOptions(places, options),
          .directory = LocalStoreIn(places.data_directory),
          .advice = "; check the disk, and run `kvfs rebuild --local " +
                    ShellWord(places.mountpoint) + "`, which keeps the readable ones",
          .log_error = [](const std::string& text) { spdlog::error("{}", text); }};
}

fs::MountChoices ToMountChoices(const MountPlaces& places, const MountOptions& options) {
  const MemoryPlan memory = DivideMemory(options.memory_bytes);
  fs::MountKind kind = options.is_shared() ? fs::MountKind::kQuorum : fs::MountKind::kStandalone;
  if (options.local_first) {
    kind = fs::MountKind::kLocalFirst;
  }
  return {.kind = kind,
          .machine = MachineName(options),
          .mountpoint = places.mountpoint,
          .is_read_only = options.read_only,
          .keeps_atime = !options.no_atime,
          .is_close_to_open = options.is_close_to_open,
          .shares_locks = !options.fuse.has_local_locks,
          .trash_micros = options.trash_micros,
          .sweep_micros = options.gc_micros,
          .lock_lease_micros = options.lock_lease_micros,
          .write_buffer_bytes = memory.write_buffer,
          .cache_bytes = memory.chunk_cache,
          .warn = [](const std::string& text) { spdlog::warn("{}", text); }};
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
  shown.emplace_back("hard", options.is_hard ? "true" : "false");
  shown.emplace_back("cto", options.is_close_to_open ? "true" : "false");
  shown.emplace_back("datacentre", options.levels.datacentre);
  shown.emplace_back("gc", std::to_string(options.gc_micros / 3'600'000'000) + " hours");
  shown.emplace_back("lock_lease", std::to_string(options.lock_lease_micros / 1'000'000));
  return shown;
}

}  // namespace kvfs::tools
