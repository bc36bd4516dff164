// Removed machines. A removal takes effect when the key is revoked, which needs no majority. The
// layout follows in the background (doc/design/members.md).
#pragma once

#include <map>
#include <string>

#include "kvcore/node/cluster_node.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::ops {

// Returns the names of the removed machines that the layout still has.
std::map<env::NodeId, std::string> PendingRemovals(node::ClusterNode* node);

// Adds the notes of `status` about these, and about suspended machines.
void AddRemovalNotes(node::ClusterNode* node, admin::ClusterStatus* cluster);

// Locks out the machine with this key. Returns the nodes that have not heard of it yet.
Task<Result<std::vector<env::NodeId>>> RemoveMachine(node::ClusterNode* node, node::Grant key);

}  // namespace kvfs::ops
