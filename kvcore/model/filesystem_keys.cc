#include "kvcore/model/filesystem_keys.h"

#include <cstdint>

#include "kvcore/model/cluster_items.h"

namespace kvfs::replication {

bool IsFilesystemPk(ByteView pk) {
  const bool has_tag = !pk.empty() && pk[0] >= 'A' && pk[0] <= 'Z';
  const bool is_tagged = has_tag && (pk.size() == 1 || pk.size() == 1 + sizeof(uint64_t));
  const bool is_of_cluster = pk == kClusterPk || pk.starts_with(Bytes(kClusterPk) + "-");
  return is_tagged || is_of_cluster;
}

}  // namespace kvfs::replication
