// Explains to the user why a partition has no quorum.
#pragma once

#include <set>
#include <string>

#include "kvcore/env/message_bus.h"

namespace kvfs::replication {

// Ends every error that a recovering replica causes. A new store also starts out as recovering.
inline constexpr char kRecoveringText[] =
    "recovering after a power loss or a start on an empty data directory; start the other nodes "
    "so that recovery can finish";

// The replicas of a partition that do not count towards its quorum.
struct AbsentReplicas {
  std::set<env::NodeId> unreachable;
  std::set<env::NodeId> recovering;
};

// Returns the error message, such as "no quorum: nodes 2, 3 are unreachable; ...".
std::string DescribeNoQuorum(const AbsentReplicas& absent);

}  // namespace kvfs::replication
