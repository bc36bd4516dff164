// Finds what replicas lack: descends the Merkle trees of all replicas together, and lists the
// places that differ until the writes on their way have arrived.
#pragma once

#include <map>

#include "kvcore/base/task.h"
#include "kvcore/chunks/repair/sum.h"
#include "kvcore/env/env.h"
#include "kvcore/model/peers.h"
#include "kvcore/ops/replica_lag.h"

namespace kvfs::ops {

struct LagQuery {
  antientropy::Tree tree = antientropy::Tree::kKeys;
  uint32_t partition_bits = 0;
  std::map<uint32_t, ReplicaGroup> groups;  // by partition
};

// Changes nothing. Takes one round trip if the replicas are equal, and about 2 s if one lags.
// Borrows `peers` and `scheduler`.
Task<ReplicaLag> SearchLag(replication::Peers* peers, env::Scheduler* scheduler, LagQuery query);

}  // namespace kvfs::ops
