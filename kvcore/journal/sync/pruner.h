// Pruner: removes what the journal no longer needs. Pending items go once the local trunk contains
// their merged records; the records themselves go once they are settled.
// One task uses it.
#pragma once

#include "kvcore/journal/sync/settlement.h"
#include "kvcore/journal/sync/trunk_feeder.h"

namespace kvfs::journal {

class Pruner {
 public:
  // `has_branches` says whether this node holds unmerged writes of a quorum mount.
  Pruner(const Shared& shared, TrunkFeeder* feeder, std::function<bool()> has_branches)
      : shared_(shared), feeder_(feeder), has_branches_(std::move(has_branches)) {}

  Status Load() { return settlement_.Load(); }

  // The background job. Returns when the node stops.
  Task<void> Run();

 private:
  Frontier Prunable() const;
  Counts Deletable();
  Task<Status> PruneBatch(Frontier target);
  Task<Status> DeleteRecords(Counts upto);
  // Returns the first actor from `lowest` on that has a stored record.
  Result<std::optional<uint64_t>> FirstStoredActor(uint64_t lowest) const;

  const Shared shared_;
  TrunkFeeder* const feeder_;
  const std::function<bool()> has_branches_;
  Settlement settlement_{shared_};
  Frontier deleted_;
};

}  // namespace kvfs::journal
