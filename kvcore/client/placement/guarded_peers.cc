#include "kvcore/client/placement/guarded_peers.h"

#include <algorithm>

namespace kvfs::client {

void GuardedPeers::PutHealthyFirst(std::vector<env::NodeId>* homes) const {
  std::stable_partition(homes->begin(), homes->end(), [&](env::NodeId node) {
    const replication::PeerHealth health = detector_.HealthOf(node);
    return !health.is_unreachable && health.failed_calls < options_.failures_to_avoid;
  });
}

std::vector<env::NodeId> GuardedPeers::HomesOf(uint32_t partition) const {
  std::vector<env::NodeId> homes = placement_->HomesOf(partition);
  PutHealthyFirst(&homes);
  return homes;
}

replication::Electorate GuardedPeers::ElectorateOf(uint32_t partition) const {
  replication::Electorate electorate = placement_->ElectorateOf(partition);
  PutHealthyFirst(&electorate.homes);
  return electorate;
}

replication::Electorate GuardedPeers::ChunkElectorateOf(uint32_t partition) const {
  replication::Electorate electorate = placement_->ChunkElectorateOf(partition);
  PutHealthyFirst(&electorate.homes);
  return electorate;
}

}  // namespace kvfs::client
