// Finds out which nodes a coordinator can reach, by requests that take them no time.
#pragma once

#include <set>
#include <vector>

#include "kvcore/model/peers.h"
#include "kvcore/replication/quorum/placement.h"

namespace kvfs::replication {

// A replica that is only busy must answer within this time, or its majority would be left for a
// branch.
inline constexpr int64_t kProbeTimeoutMicros = 1'000'000;

// Returns those of `replicas` that cannot serve `pk`. Asks all at once.
Task<std::set<env::NodeId>> FindUnreachable(Peers* peers, std::vector<env::NodeId> replicas,
                                            Bytes pk);

// Whether no replica of the partition answers, but another node does. If no node answers, the
// client's own link or the whole cluster may be restarting, which is worth waiting for.
Task<bool> IsAcrossPartition(Peers* peers, const Placement* placement, uint32_t partition);

}  // namespace kvfs::replication
