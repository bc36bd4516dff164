// A node that a layout drops may have the only copy of a chunk, unless it is there to hand that
// over. Gossip is too slow to tell, so the node is asked. Until then, the note under
// MayHaveLostContentKey() lists its id; an empty note asks for the check in any case.
#pragma once

#include "kvcore/node/cluster_node.h"

namespace kvfs::node {

// Adds the nodes that the change in progress drops to the note.
Status NoteDropped(const ring::RingView& layouts, replication::LocalStore* store);

// Asks the listed nodes, and returns whether the content of all files has to be checked.
Task<Result<bool>> IsContentCheckDue(ClusterNode* node);

}  // namespace kvfs::node
