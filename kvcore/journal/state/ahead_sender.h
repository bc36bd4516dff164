// AheadSender: lets the chunks of held files travel before their release, but only so many at a
// time that a save of another file hardly waits behind them (doc/design/content.md). Thread-safe.
#pragma once

#include <atomic>

#include "kvcore/journal/state/log_syncer.h"

namespace kvfs::journal {

// Returns how many chunks the next record gets, if the peers have taken `micros` for `chunks`.
size_t NextAheadChunks(size_t chunks, int64_t micros);

class AheadSender {
 public:
  AheadSender(const Shared& shared, LogSyncer* syncer, env::TaskSet* tasks)
      : shared_(shared), syncer_(syncer), tasks_(tasks) {}

  // Sends until no chunk is left, or the peers are away. Call it after each seal.
  void SendSoon();

 private:
  struct Sent {
    Dot record;
    int64_t micros = 0;
    size_t chunks = 0;
  };

  Task<void> Run();
  // Returns whether the peers have confirmed the last record.
  Task<bool> AwaitPeers();

  const Shared shared_;
  LogSyncer* const syncer_;
  env::TaskSet* const tasks_;
  std::atomic<bool> is_running_{false};
  // Only Run() uses the rest.
  std::optional<Sent> unconfirmed_;
  size_t max_chunks_ = 1;  // of the next record
};

}  // namespace kvfs::journal
