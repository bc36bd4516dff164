// Pruner: deletes the records that are settled. One task uses it.
#pragma once

#include "kvcore/journal/state/settlement.h"

namespace kvfs::journal {

class Pruner {
 public:
  explicit Pruner(const Shared& shared) : shared_(shared) {}

  Status Load() { return settlement_.Load(); }

  env::BackgroundJob* job() { return &job_; }

 private:
  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> RunPass();
  // Whether this node keeps the settled records for a removed machine.
  bool KeepsForUndo() const;
  // Returns the settled records that this process has not dealt with.
  Counts NewlySettled();
  Task<Status> Prune(Counts settled);
  Task<Status> DeleteRecords(Counts upto);
  // Returns the first actor from `lowest` on that has a stored record.
  Result<std::optional<uint64_t>> FirstStoredActor(uint64_t lowest) const;

  const Shared shared_;
  Settlement settlement_{shared_};
  Frontier pruned_;
  Frontier deleted_;  // the same, unless it KeepsForUndo()
  env::BackgroundJob job_{shared_.scheduler, shared_.jobs, JobSpec()};
};

}  // namespace kvfs::journal
