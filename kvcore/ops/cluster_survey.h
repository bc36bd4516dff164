// Asks the nodes of a cluster how they are, what they lack and which sites they reach. `status`,
// `ok-to-stop` and the metrics all judge by this.
#pragma once

#include <memory>
#include <vector>

#include "kvcore/base/task.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::ops {

enum class SurveyScope : uint8_t {
  kCluster,
  kThisNode,  // only its partitions and links, for the metrics, which every node serves
};

// All borrow their pointers.

// Adds the reports of the nodes that are up to `lines`, and the maintenance marks that they know.
Task<void> AddReports(node::ClusterNode* node, std::vector<admin::NodeStatus>* lines);

// Adds the reports and, unless the cluster has a journal, what each node lacks by `layouts` and
// which datacentres it cannot reach.
Task<void> Survey(node::ClusterNode* node, std::shared_ptr<const ring::RingView> layouts,
                  SurveyScope scope, std::vector<admin::NodeStatus>* lines);

// Takes the differences out of `comparison` that were only writes on their way.
Task<void> KeepLastingDifferences(node::ClusterNode* node, admin::CompareHomesResponse* comparison);

}  // namespace kvfs::ops
