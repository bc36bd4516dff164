// WideWrites: what a client that writes at a wide level (replication/level.h) does beside having a
// majority take its commits. It begins none before as many homes answer as the level asks for, so
// that what cannot be done is not done in part; and when it has happened, it waits until as many
// hold it. The primary brings those that lag up to date meanwhile.
//
// Owned by the ClusterClient; borrowed parts. Thread-safe.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "kvcore/base/bytes.h"
#include "kvcore/base/task.h"
#include "kvcore/client/placement/guarded_peers.h"
#include "kvcore/env/clock.h"
#include "kvcore/env/task_set.h"
#include "kvcore/replication/quorum/level.h"
#include "kvcore/replication/quorum/round.h"

namespace kvfs::client {

class WideWrites {
 public:
  WideWrites(replication::Level level, uint32_t partition_bits, GuardedPeers* peers,
             env::Clock* clock, env::Scheduler* scheduler)
      : level_(level),
        partition_bits_(partition_bits),
        peers_(peers),
        clock_(clock),
        scheduler_(scheduler),
        tasks_(scheduler) {}

  // OK: enough homes of the pk answer, or did a moment ago. kUnavailable: not by `deadline`; it
  // says who is missing, as the next does.
  Task<Status> Reach(Bytes pk, int64_t deadline) {
    return Await(std::move(pk), std::nullopt, false, deadline);
  }
  // OK: enough homes hold the pk in this state or a later one; `sync`: on their disks.
  Task<Status> Hold(Bytes pk, replication::PkState state, bool sync, int64_t deadline) {
    return Await(std::move(pk), state, sync, deadline);
  }

  // Returns when nothing runs. No call may come afterwards.
  Task<void> Close() { return tasks_.Drain(); }

 private:
  using State = std::optional<replication::PkState>;  // none: any
  Task<Status> Await(Bytes pk, State state, bool sync, int64_t deadline);
  Task<void> AskOne(env::NodeId home, Bytes pk, State state, bool sync,
                    std::shared_ptr<replication::Round> round);
  Task<bool> HoldsAt(env::NodeId home, Bytes pk, State state, bool sync);

  const replication::Level level_;
  const uint32_t partition_bits_;
  GuardedPeers* const peers_;
  env::Clock* const clock_;
  env::Scheduler* const scheduler_;
  env::TaskSet tasks_;
};

}  // namespace kvfs::client
