#include "tools/mount_daemon/own_node.h"

#include <unistd.h>

#include <algorithm>

#include "tools/mount_daemon/machine_identity.h"
#include "tools/mount_daemon/options/settings.h"

namespace kvfs::tools {

fs::Credentials StoredOwner(const MountOptions& options) {
  const fs::IdMap& ids = options.fuse.ids;
  return ids.is_identity() ? fs::Credentials{.uid = geteuid(), .gid = getegid()}
                           : fs::Credentials{.uid = ids.user.stored, .gid = ids.group.stored};
}

NodeServiceOptions OwnNodeOptions(const MountPlaces& places, const MountOptions& options) {
  constexpr uint64_t kLeastMemory = 64u << 20;
  NodeServiceOptions node;
  node.data = places.data_directory;
  node.node = options.node_id;
  node.listen = options.listen;
  node.advertise = options.advertise;
  node.join = options.join;
  node.takes_part = !options.staged;
  node.key_file = options.key_file;
  node.allow_file = options.allow_file;
  node.encryption = options.encryption;
  node.encryption_key = options.encryption_key;
  node.cluster = options.cluster;
  node.datacentre = options.levels.datacentre;
  node.memory_bytes = std::max(kLeastMemory, 2 * DivideMemory(options.memory_bytes).store);
  node.capacity_bytes = options.capacity_bytes;
  node.bandwidth_limit = options.bandwidth_limit;
  node.cache_bytes = options.cache_bytes;
  node.finds_paths = options.local_first;
  // Recording it shares the node's key, which an operator's own file could then no longer revoke.
  node.machine = UsesSavedKeys(places.data_directory, options) ? MachineIdentity() : 0;
  node.uses_beacons = options.uses_beacons;
  node.tunnel = options.tunnel;
  node.insecure = options.insecure;
  node.has_admin_socket = false;  // the mount's is there
  const fs::Credentials owner = StoredOwner(options);
  node.owner.emplace();
  node.owner->set_uid(owner.uid);
  node.owner->set_gid(owner.gid);
  return node;
}

}  // namespace kvfs::tools
