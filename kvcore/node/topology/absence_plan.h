// Decides when a dead node's copies are rebuilt on the others, and when it takes its share again
// (doc/design/ring.md). Pure.
#pragma once

#include <map>
#include <optional>
#include <set>

#include "kvcore/model/local_store.h"
#include "kvcore/ring/plan.h"

namespace kvfs::node {

struct AbsenceFacts {
  std::set<env::NodeId> alive;
  std::set<env::NodeId> long_dead;
};

// Returns nothing if the layout is right, or if the change could not complete.
std::optional<ring::Plan> PlanAbsences(const ring::Layout& layout, const AbsenceFacts& facts);

using SpaceByNode = std::map<env::NodeId, replication::LocalStore::Space>;
// Returns a node that the plan's transfers would nearly fill. It ignores those that `spaces` lacks.
std::optional<env::NodeId> FindCrowdedNode(const ring::Plan& plan, uint64_t bytes_per_partition,
                                           const SpaceByNode& spaces);

}  // namespace kvfs::node
