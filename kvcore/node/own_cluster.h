// How a node learns and remembers which cluster it belongs to, for its ClusterGuard.
#pragma once

#include <cstdint>

#include "kvcore/api/cluster_uid.h"
#include "kvcore/base/task.h"
#include "kvcore/env/stop_flag.h"

namespace kvfs::node {

class ClusterNode;

// Waits until a majority confirms the cluster's `info` item, which the first client writes, then
// saves the uid in the node's identity and returns it. Returns kUnknownCluster once `stopping` is
// set. REQUIRES: the node is started.
Task<client::ClusterUid> LearnClusterUid(ClusterNode* node, const env::StopFlag* stopping);

// Whether a peer that uses this layout must belong to another cluster. The only member of a layout
// votes on the next one alone, so it knows of every later layout of its own cluster.
bool IsForeignLayout(ClusterNode* node, uint64_t layout_number);

}  // namespace kvfs::node
