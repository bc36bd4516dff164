// HubPlacement: prefers as primary a member that reaches all others. Two machines whose link is
// down would otherwise each choose a primary of their own, and those would keep deposing each
// other. Everything on a node that chooses a primary must therefore use it, also repairs.
//
// Borrows `base`. Thread-safe if `hubs_first` is.
#pragma once

#include <functional>
#include <utility>
#include <vector>

#include "kvcore/replication/quorum/placement.h"

namespace kvfs::node {

class HubPlacement final : public replication::Placement {
 public:
  // Returns the same nodes, with those in front that reach all others.
  using Order = std::function<std::vector<env::NodeId>(std::vector<env::NodeId>)>;

  HubPlacement(const Placement* base, Order hubs_first)
      : base_(base), hubs_first_(std::move(hubs_first)) {}

  std::vector<env::NodeId> HomesOf(uint32_t partition) const override {
    return hubs_first_(base_->HomesOf(partition));
  }
  replication::Electorate ElectorateOf(uint32_t partition) const override {
    replication::Electorate electorate = base_->ElectorateOf(partition);
    electorate.homes = hubs_first_(std::move(electorate.homes));
    return electorate;
  }
  std::vector<env::NodeId> FallbacksOf(uint32_t partition) const override {
    return base_->FallbacksOf(partition);
  }
  replication::Electorate ChunkElectorateOf(uint32_t partition) const override {
    return base_->ChunkElectorateOf(partition);
  }
  bool IsThin(env::NodeId node) const override { return base_->IsThin(node); }
  uint64_t Version() const override { return base_->Version(); }

 private:
  const Placement* const base_;
  const Order hubs_first_;
};

}  // namespace kvfs::node
