// Finds the datacentres that a node cannot reach. Gossip does not show them while a third site,
// such as a witness, reaches both sides.
#pragma once

#include "kvcore/base/task.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::ops {

inline constexpr int64_t kSiteProbeMicros = 2'000'000;

// Pings a few members of each other datacentre that gossip takes for alive, for at most
// kSiteProbeMicros. Returns the datacentres where none of them answers. Borrows `node`.
Task<admin::SiteProbeResponse> ProbeSites(node::ClusterNode* node);

}  // namespace kvfs::ops
