#include "kvcore/ops/replica_lag.h"

#include <algorithm>

namespace kvfs::ops {

replication::PkState NewestState(const ListedEntry& entry) {
  replication::PkState newest;
  for (const auto& [node, state] : entry.states) {
    newest = std::max(newest, state);
  }
  return newest;
}

std::vector<env::NodeId> FindBehind(const ListedEntry& entry, const replication::PkState& awaited,
                                    const ReplicaGroup& group) {
  // A state that no majority took may have been undone since.
  const replication::PkState target = std::min(awaited, NewestState(entry));
  std::vector<env::NodeId> behind;
  for (const env::NodeId node : group.answering) {
    const auto own = entry.states.find(node);
    if (own == entry.states.end() || own->second < target) {
      behind.push_back(node);
    }
  }
  return behind;
}

bool LacksReference(const ListedEntry& entry, env::NodeId node, const ReplicaGroup& group) {
  if (entry.states.contains(node)) {
    return false;
  }
  size_t possible_holders = group.total - group.answering.size();
  for (const env::NodeId other : group.answering) {
    possible_holders += entry.states.contains(other) || group.refilling.contains(other) ? 1 : 0;
  }
  return group.refilling.contains(node) || 2 * possible_holders > group.total;
}

}  // namespace kvfs::ops
