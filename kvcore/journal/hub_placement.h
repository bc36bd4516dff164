// HubPlacement: prefers as primary a member that reaches all others. Two machines whose link is
// down would otherwise each choose a primary of their own, and those would keep deposing each
// other. Borrows its arguments. Thread-safe.
#pragma once

#include "kvcore/journal/sync/progress.h"

namespace kvfs::journal {

class HubPlacement final : public replication::Placement {
 public:
  HubPlacement(const Placement* base, const Progress* progress)
      : base_(base), progress_(progress) {}

  std::vector<env::NodeId> HomesOf(uint32_t partition) const override {
    return progress_->HubsFirst(base_->HomesOf(partition));
  }
  replication::Electorate ElectorateOf(uint32_t partition) const override {
    replication::Electorate electorate = base_->ElectorateOf(partition);
    electorate.homes = progress_->HubsFirst(std::move(electorate.homes));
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
  const Progress* const progress_;
};

}  // namespace kvfs::journal
