// ScheduledSweep: sweeps the references of one partition after the other, evenly over an interval.
// The mounts of a cluster share that work: who first notes in the store that he takes the next
// partition does so. One that he cannot finish waits for the next round.
//
// Owned by the Vfs, which awaits Stop before it goes; borrows the client. Thread-safe.
#pragma once

#include <optional>

#include "fs/gc/reference_sweeper.h"
#include "kvcore/env/background_job.h"
#include "kvcore/env/env.h"

namespace kvfs::fs {

class ScheduledSweep {
 public:
  // `interval_micros`: of a round over all partitions, each of which gets a second at least.
  ScheduledSweep(int64_t interval_micros, client::Client* client, env::Env env,
                 env::JobBoard* jobs = nullptr);

  void Start() { job_.Start(); }
  Task<void> Stop();

 private:
  Task<env::PassResult> Look();
  // Returns whether it was this mount's turn.
  Task<Result<bool>> SweepNext();
  struct Partitions {
    uint32_t first = 0;
    uint32_t end = 0;
  };
  // Returns the partitions that are due and that this mount has got.
  Task<Result<Partitions>> Claim();

  const int64_t step_micros_;  // from one partition to the next
  const int64_t look_micros_;
  client::Client* const client_;
  env::Clock* const clock_;
  ReferenceSweeper sweeper_;
  env::BackgroundJob job_;
};

}  // namespace kvfs::fs
