// The metrics of a node of a cluster: requests, hints, repair, membership. What the parts of the
// node count is only given names here.
#pragma once

#include <string>
#include <vector>

#include "kvcore/node/cluster_node.h"
#include "kvcore/ops/metrics.h"

namespace kvfs::ops {

// `status` and the metrics count unmerged keys up to this number.
inline constexpr size_t kMostUnmerged = 10'000;

// Its time also covers the node's part of a layout change.
antientropy::RefillMeter::Estimate EstimateRefill(node::ClusterNode* node);

// REQUIRES: the node is started. Engine metrics are not among them. `surveyed` has the lines of a
// recent Survey(); without any, the replicas are judged by gossip alone.
void AddNodeMetrics(node::ClusterNode* node, const std::vector<admin::NodeStatus>& surveyed,
                    MetricList* list);

// As the metrics call it; "other" for what has no name.
std::string MethodName(replication::Method method);

// What a node keeps for others that were away.
Result<admin::HintsResponse> DescribeHints(node::ClusterNode* node);

}  // namespace kvfs::ops
