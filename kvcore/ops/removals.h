// Removed machines. A removal takes effect when the key is revoked, which needs no majority. The
// layout follows in the background (doc/design/joining.md).
#pragma once

#include <map>
#include <string>

#include "kvcore/env/stop_flag.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::ops {

// Returns the names of the removed machines that the layout still has.
std::map<env::NodeId, std::string> PendingRemovals(node::ClusterNode* node);

// Returns the note of `status` for one of these.
admin::Warning PendingRemovalNote(env::NodeId node, const std::string& name);

// The background job that takes them out of the layout. Returns when `stopping` is set. The node
// must be started, and outlive the job.
Task<void> FollowRemovals(node::ClusterNode* node, const env::StopFlag* stopping);

}  // namespace kvfs::ops
