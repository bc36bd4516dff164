#include "kvcore/journal/sync/link_table.h"

#include <algorithm>

namespace kvfs::journal {

bool LinkTable::Take(env::NodeId peer, const std::set<env::NodeId>& unreachable, int64_t now) {
  std::map<env::NodeId, int64_t>& since = unreachable_since_[peer];
  bool has_changed =
      std::erase_if(since, [&](const auto& one) { return !unreachable.contains(one.first); }) > 0;
  for (const env::NodeId node : unreachable) {
    has_changed |= since.emplace(node, now).second;
  }
  return has_changed;
}

bool LinkTable::ReportsUnreachable(env::NodeId peer, env::NodeId other) const {
  const auto report = unreachable_since_.find(peer);
  return report != unreachable_since_.end() && report->second.contains(other);
}

std::optional<int64_t> LinkTable::ApartSince(env::NodeId a, env::NodeId b) const {
  std::optional<int64_t> since;
  for (const auto& [peer, other] : {std::pair(a, b), std::pair(b, a)}) {
    if (ReportsUnreachable(peer, other)) {
      since = std::min(since.value_or(INT64_MAX), unreachable_since_.at(peer).at(other));
    }
  }
  return since;
}

void LinkTable::PutHubsFirst(env::NodeId self, const std::set<env::NodeId>& connected,
                             std::vector<env::NodeId>* members) const {
  std::set<env::NodeId> spokes;
  for (const env::NodeId peer : connected) {
    for (const env::NodeId other : *members) {
      if (other == self || !unreachable_since_.contains(peer)) {
        continue;
      }
      const bool peer_reaches = !ReportsUnreachable(peer, other);
      if (peer_reaches != connected.contains(other)) {
        spokes.insert({other, peer_reaches ? self : peer});
      }
    }
  }
  std::stable_partition(members->begin(), members->end(),
                        [&spokes](env::NodeId node) { return !spokes.contains(node); });
}

}  // namespace kvfs::journal
