// LogSyncer: makes journal records durable and reports them as such. Peers are sent only durable
// records, so no machine can show a commit that its author has lost in a power failure.
// Thread-safe.
#pragma once

#include <atomic>

#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

class LogSyncer {
 public:
  LogSyncer(const Shared& shared, env::TaskSet* tasks) : shared_(shared), tasks_(tasks) {}

  // Syncs all records that the journal has now.
  Task<Status> SyncNow();
  // The same after a delay, so that the records of one save travel together.
  void SyncSoon(int64_t gather_micros = kFirstGatherMicros);

 private:
  Task<void> Run();

  const Shared shared_;
  env::TaskSet* const tasks_;
  std::atomic<uint64_t> requests_{0};  // Run() is active while this is not 0
};

}  // namespace kvfs::journal
