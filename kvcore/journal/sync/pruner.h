// Pruner: removes what the journal no longer needs. Pending items go once the local trunk contains
// their merged records; the records themselves go once every member has pruned them.
// One task uses it.
#pragma once

#include "kvcore/journal/sync/trunk_feeder.h"

namespace kvfs::journal {

class Pruner {
 public:
  Pruner(const Shared& shared, TrunkFeeder* feeder) : shared_(shared), feeder_(feeder) {}

  // The background job. Returns when the node stops.
  Task<void> Run();

 private:
  Frontier Prunable() const;
  Frontier Deletable() const;
  Task<Status> PruneBatch(Frontier target);
  Task<Status> DeleteRecords(Frontier upto);

  const Shared shared_;
  TrunkFeeder* const feeder_;
  Frontier deleted_;
};

}  // namespace kvfs::journal
