// Sealer: decides when the journal's burst becomes a record (doc/design/local-first.md), and has
// that synced. Thread-safe.
#pragma once

#include <atomic>

#include "kvcore/journal/state/ahead_sender.h"
#include "kvcore/journal/state/log_syncer.h"

namespace kvfs::journal {

class Sealer {
 public:
  Sealer(const Shared& shared, LogSyncer* syncer, env::TaskSet* tasks)
      : shared_(shared), syncer_(syncer), tasks_(tasks) {}

  // Seals once the commits pause. Call it after each one that has joined the burst. A seal that
  // fails is reported and tried again.
  void SealSoon();

 private:
  Task<void> Run();
  // `seen` is the number of requests one pause ago.
  Task<void> AwaitPause(uint64_t seen);

  const Shared shared_;
  LogSyncer* const syncer_;
  env::TaskSet* const tasks_;
  AheadSender ahead_{shared_, syncer_, tasks_};
  std::atomic<uint64_t> requests_{0};  // Run() is active while this is not 0
};

}  // namespace kvfs::journal
