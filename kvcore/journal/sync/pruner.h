// Pruner: deletes the records that are settled. One task uses it.
#pragma once

#include <functional>
#include <utility>

#include "kvcore/journal/state/settlement.h"

namespace kvfs::journal {

class Pruner {
 public:
  // Returns those of the records that no vault needs any more.
  using Filter = std::function<Frontier(Frontier)>;

  Pruner(const Shared& shared, Filter dispensable)
      : shared_(shared), dispensable_(std::move(dispensable)) {}

  Status Load() { return settlement_.Load(); }

  env::BackgroundJob* job() { return &job_; }

 private:
  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> RunPass();
  void NoteRemovals();
  // Whether this node keeps the `settled` records for a machine that is or was removed.
  bool KeepsForUndo(const Frontier& settled);
  // Returns the settled records that this process has not dealt with.
  Counts NewlySettled();
  Task<Status> Prune(Counts settled);
  // Returns the records that may be deleted now, and are not yet.
  Counts Deletable() const { return Ahead(dispensable_(deletable_), deleted_); }
  Task<Status> DeleteRecords(Counts upto);
  // Returns the first actor from `lowest` on that has a stored record.
  Result<std::optional<uint64_t>> FirstStoredActor(uint64_t lowest) const;

  const Shared shared_;
  const Filter dispensable_;
  Settlement settlement_{shared_};
  Frontier pruned_;
  Frontier deletable_;  // the same, unless it KeepsForUndo()
  Frontier deleted_;    // the same, unless a vault needs them
  std::map<env::NodeId, int64_t>
      removed_;  // with the time; also after an undo, until it catches up
  env::BackgroundJob job_{shared_.scheduler, shared_.jobs, JobSpec()};
};

}  // namespace kvfs::journal
