// Finds the datacentres and nodes that cannot reach each other. Gossip does not show them while a
// third, such as a witness, reaches both sides.
#pragma once

#include <utility>
#include <vector>

#include "kvcore/base/task.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::ops {

inline constexpr int64_t kSiteProbeMicros = 2'000'000;

// Pings a few members of each other datacentre that gossip takes for alive, for at most
// kSiteProbeMicros. Returns the datacentres where none of them answers. Borrows `node`.
Task<admin::SiteProbeResponse> ProbeSites(node::ClusterNode* node);

// Has the first node of each pair ask the second, and returns the pairs for which no answer comes.
Task<std::vector<std::pair<env::NodeId, env::NodeId>>> ProbeLinks(
    node::ClusterNode* node, std::vector<std::pair<env::NodeId, env::NodeId>> pairs);

}  // namespace kvfs::ops
