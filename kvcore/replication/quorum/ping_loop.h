// Keeps a failure detector watching all replicas while its process waits for one of them. After a
// cut, the process would otherwise find them unreachable one by one, each after a wait of its own.
#pragma once

#include <memory>
#include <vector>

#include "kvcore/env/stop_flag.h"
#include "kvcore/model/peers.h"

namespace kvfs::replication {

// Pings `replicas` through `detector` until `is_over` is set. Sends nothing for the first 0.25 s.
Task<void> PingUntilOver(Peers* detector, env::Scheduler* scheduler,
                         std::vector<env::NodeId> replicas,
                         std::shared_ptr<const env::StopFlag> is_over);

}  // namespace kvfs::replication
