// Decides whether every file stays readable and writable without some nodes. Pure.
#pragma once

#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"
#include "kvcore/ring/ring_view.h"

namespace kvfs::ops {

// Returns the named nodes and those of the named datacentres, ascending. kInvalidArgument: a name
// is unknown, or there is none.
Result<std::vector<env::NodeId>> ChooseNodes(const admin::NodeChoice& choice,
                                             const std::vector<admin::NodeStatus>& lines);

// `lines` has the reports of the nodes and what they lack. The nodes may be stopped if the result
// has no obstacle.
admin::OkToStopResponse CheckStop(const ring::RingView& layouts,
                                  const std::vector<admin::NodeStatus>& lines,
                                  const std::vector<env::NodeId>& stopping);

}  // namespace kvfs::ops
