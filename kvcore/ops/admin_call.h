// A request of administration on its way over the network: from kvfs-admin to a node, and from that
// to another. Some take minutes, and any message may be lost, so a time-out alone would be too
// short for the one or too long for the other: the node is waited for while it shows that it is
// there (doc/formats/wire.md).
//
// Any thread.
#pragma once

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/base/task.h"
#include "kvcore/env/env.h"
#include "kvcore/model/peers.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::ops {

// The node's encoded AdminResponse. What changes nothing may be asked several times, all else is
// carried out at most once. kOutcomeUnknown: the node has been silent for some 9 s, has started
// anew, or takes longer than such a request may; else the errors of Peers::Call. A call that was
// given up stays with `peers` until its time is over or they are closed.
Task<Result<Bytes>> CallAdmin(replication::Peers* peers, env::Env env, env::NodeId node,
                              AdminRequest request);

}  // namespace kvfs::ops
