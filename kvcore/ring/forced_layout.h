// Layouts that an operator puts in force without a vote, after a majority was lost or to abort a
// change (doc/design/ring.md). Pure functions.
#pragma once

#include <map>
#include <set>

#include "kvcore/ring/ring_view.h"

namespace kvfs::ring {

// A forced layout has the next multiple of this as its number, so that it outranks whatever the
// lost nodes may still decide, and so that every node can tell that it has passed one.
inline constexpr uint64_t kLayoutsPerGeneration = 1'000'000;

inline uint64_t GenerationOf(const Layout& layout) {
  return layout.id().number / kLayoutsPerGeneration;
}

// The current layout without the lost nodes. Each survivor keeps its partitions, and the gaps go to
// the least loaded. Fails with kInvalidArgument if no survivor stores data.
Result<Layout> ForceLayout(const RingView& view, const std::set<NodeId>& lost);

// The same for any valid `spec`.
Layout ForceSpec(const RingView& view, LayoutSpec spec, uint64_t skipped_generations);

// Counts of partitions.
struct LossEstimate {
  uint32_t gone = 0;     // all replicas are lost
  uint32_t at_risk = 0;  // some remain, but a write may have reached only lost ones
  uint32_t stuck = 0;    // in a transition: the new replicas have no majority
  // Whether a partition or the members lack a majority, so that no ordinary change can succeed.
  bool needs_force = false;
};
// By partition, the survivors that may have lost writes and do not vote (doc/design/repair.md).
using RecoveringReplicas = std::map<uint32_t, std::set<NodeId>>;
LossEstimate EstimateLoss(const RingView& view, const std::set<NodeId>& lost,
                          const RecoveringReplicas& recovering = {});

}  // namespace kvfs::ring
