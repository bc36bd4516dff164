// What a node says in its log about the requests that it was slow to carry out.
#pragma once

#include "kvcore/node/rpc/request_meters.h"
#include "tools/observe/slow_log.h"

namespace kvfs::tools {

// A line about a request that the node `self` has carried out, if it was slow.
void LogIfSlow(const node::ServedRequest& served, env::NodeId self, SlowLog* log);

}  // namespace kvfs::tools
