#include "kvcore/journal/state/link_table.h"

#include <algorithm>
#include <utility>

namespace kvfs::journal {

bool LinkTable::Take(env::NodeId peer, const std::set<env::NodeId>& unreachable) {
  return std::exchange(unreachable_[peer], unreachable) != unreachable;
}

bool LinkTable::Reaches(env::NodeId peer, env::NodeId node) const {
  const auto report = unreachable_.find(peer);
  return report != unreachable_.end() && !report->second.contains(node);
}

void LinkTable::PutHubsFirst(env::NodeId self, const std::set<env::NodeId>& connected,
                             std::vector<env::NodeId>* members) const {
  std::set<env::NodeId> spokes;
  for (const env::NodeId peer : connected) {
    for (const env::NodeId other : *members) {
      if (other == self || !unreachable_.contains(peer)) {
        continue;
      }
      const bool peer_reaches = !unreachable_.at(peer).contains(other);
      // One of the two reaches `other`, so it is running. Neither end of the broken link is a hub.
      if (peer_reaches != connected.contains(other)) {
        spokes.insert({other, peer_reaches ? self : peer});
      }
    }
  }
  std::stable_partition(members->begin(), members->end(),
                        [&spokes](env::NodeId node) { return !spokes.contains(node); });
}

}  // namespace kvfs::journal
