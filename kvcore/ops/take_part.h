// How a node that has come to a cluster becomes one of those that keep its data, without anybody's
// help: it has one of the members propose the layout with it in it (doc/design/ring.md).
#pragma once

#include <functional>
#include <string>

#include "kvcore/base/task.h"
#include "kvcore/env/stop_flag.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/ring/layout.h"

namespace kvfs::ops {

// Goes on until the node is a member, or `stopping`. `self`: what it is to be; without a datacentre
// in the only one there is. `tell`: why it is not yet, each time that changes; must not wait.
// A full member goes on until it is thin, if `self` is.
// REQUIRES: the node is started, and not closed before this is done.
Task<void> TakePart(node::ClusterNode* node, ring::Member self, const env::StopFlag* stopping,
                    std::function<void(const std::string&)> tell);

// Makes a member thin or full, in one attempt.
Task<Status> SetThin(node::ClusterNode* node, bool is_thin);

}  // namespace kvfs::ops
