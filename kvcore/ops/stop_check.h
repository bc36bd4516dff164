// Decides whether every file stays readable and writable without some nodes. Pure.
#pragma once

#include <utility>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"
#include "kvcore/ring/ring_view.h"

namespace kvfs::ops {

// Returns the named nodes and those of the named datacentres, ascending. kInvalidArgument: a name
// is unknown, or there is none.
Result<std::vector<env::NodeId>> ChooseNodes(const admin::NodeChoice& choice,
                                             const std::vector<admin::NodeStatus>& lines);

using NodePairs = std::vector<std::pair<env::NodeId, env::NodeId>>;

// Returns the remaining nodes that must form a majority with each other once the others have
// stopped.
NodePairs LinksNeeded(const ring::Layout& layout, const std::vector<admin::NodeStatus>& lines,
                      const std::vector<env::NodeId>& stopping);

// `lines` has the reports of the nodes and what they lack, and `apart` the needed links that fail.
// The nodes may be stopped if the result has no obstacle.
admin::OkToStopResponse CheckStop(const ring::RingView& layouts,
                                  const std::vector<admin::NodeStatus>& lines,
                                  const std::vector<env::NodeId>& stopping, const NodePairs& apart);

}  // namespace kvfs::ops
