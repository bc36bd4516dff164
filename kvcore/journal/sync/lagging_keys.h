// LaggingKeys: fetches the keys in which the local replica lacks a commit that it shows in other
// keys (see CommitTracker), and lets the mount's reads wait for them. Otherwise an entry that moves
// between two directories could be missing from both.
//
// Borrows its parts. Thread-safe.
#pragma once

#include <map>
#include <mutex>

#include "kvcore/journal/sync/commit_tracker.h"
#include "kvcore/journal/sync/trunk_feeder.h"

namespace kvfs::journal {

class LaggingKeys {
 public:
  LaggingKeys(const Shared& shared, TrunkFeeder* feeder, env::TaskSet* tasks)
      : shared_(shared), feeder_(feeder), tasks_(tasks) {}

  // As JournalHooks::OnTrunkChanged().
  void OnTrunkChanged(const Bytes& pk, const replication::pb::ApplyRequest* request);

  bool Contains(const Bytes& pk) const;
  // Waits until the key no longer lags, or its current fetch has taken too long.
  Task<void> Await(Bytes pk) const;

 private:
  struct Fetch {
    int64_t began_micros = 0;
    bool is_outdated = false;  // the key has missed another commit since then
  };

  Task<void> Run(Bytes pk);

  const Shared shared_;
  TrunkFeeder* const feeder_;
  env::TaskSet* const tasks_;

  mutable std::mutex mutex_;  // guards the rest
  CommitTracker tracker_;
  std::map<Bytes, Fetch> fetches_;  // each has one task, which removes it
};

}  // namespace kvfs::journal
