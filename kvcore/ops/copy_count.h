// Counts the copies of content that exist, as opposed to those that a layout asks for. Pure.
#pragma once

#include <string>
#include <vector>

#include "kvcore/ops/replica_lag.h"
#include "kvcore/proto/admin.pb.h"
#include "kvcore/ring/ring_view.h"

namespace kvfs::ops {

// Notes in `lines` what each node lacks. `comparison` is needed only while a node is refilled.
void AddLag(const admin::CompareHomesResponse& comparison, const ReplicaLag& keys,
            const ReplicaLag& chunks, std::vector<admin::NodeStatus>* lines);

// During a layout change, the new replicas do not count yet.
admin::Copies CountCopies(const ring::RingView& layouts,
                          const std::vector<admin::NodeStatus>& lines);

// Warns of the chunks that were accepted without a majority, and have not reached all replicas.
void WarnOfHints(admin::ClusterStatus* status);

// Warns of the unreachable nodes that have left the layout while their copies or writes still
// matter.
void WarnOfDeparted(const ring::RingView& layouts, const std::vector<admin::NodeStatus>& lines,
                    admin::ClusterStatus* status);

// Returns a text such as "about 4 min left".
std::string TimeLeftText(uint64_t seconds);

}  // namespace kvfs::ops
