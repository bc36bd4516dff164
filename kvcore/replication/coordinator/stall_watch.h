// A node notices a network partition only while it waits for a peer, and a client asks one replica
// at a time. Their detection times would thus add up. When a request stalls, StallWatch asks all
// replicas of its key whether they reach a majority, so that they find out together.
#pragma once

#include <atomic>

#include "kvcore/env/clock.h"
#include "kvcore/env/task_set.h"
#include "kvcore/model/peers.h"
#include "kvcore/replication/quorum/placement.h"

namespace kvfs::replication {

// Borrows its parts. Thread-safe.
class StallWatch {
 public:
  StallWatch(uint32_t partition_bits, const Placement* placement, Peers* peers, env::Clock* clock,
             env::Scheduler* scheduler, env::TaskSet* tasks)
      : partition_bits_(partition_bits),
        placement_(placement),
        peers_(peers),
        clock_(clock),
        scheduler_(scheduler),
        tasks_(tasks) {}

  // Returns the result of `answer`, a request for `pk`, as soon as it is there.
  Task<Result<Bytes>> Watch(Task<Result<Bytes>> answer, Bytes pk);

 private:
  Task<void> Alert(Bytes pk);

  const uint32_t partition_bits_;
  const Placement* const placement_;
  Peers* const peers_;
  env::Clock* const clock_;
  env::Scheduler* const scheduler_;
  env::TaskSet* const tasks_;
  std::atomic<int64_t> quiet_until_{0};  // no alert is sent before this time
};

}  // namespace kvfs::replication
