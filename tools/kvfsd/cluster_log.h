// Writes what a node learns about its cluster to the log.
#pragma once

#include "kvcore/membership/membership.h"
#include "kvcore/ring/ring_view.h"

namespace kvfs::tools {

void LogEvent(const membership::Membership::Event& event);
void LogLayout(const ring::LayoutStage& stage);
// `witness` is the node that has known a later state of this node's store.
void LogRollback(env::NodeId witness);

}  // namespace kvfs::tools
