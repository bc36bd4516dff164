// QuorumReader: reads a key from its replicas in one round, without the primary. It drives a
// ReadRound. Borrows its parts. Thread-safe.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "kvcore/env/task_set.h"
#include "kvcore/model/peers.h"
#include "kvcore/replication/coordinator/coordinator_options.h"
#include "kvcore/replication/quorum/placement.h"
#include "kvcore/replication/quorum/read_round.h"

namespace kvfs::replication {

class QuorumReader {
 public:
  // `tasks` takes the calls that outlive a read, and must be drained before this is destroyed.
  QuorumReader(CoordinatorOptions options, const Placement* placement, Peers* peers,
               env::Scheduler* scheduler, env::TaskSet* tasks)
      : options_(std::move(options)),
        placement_(placement),
        peers_(peers),
        scheduler_(scheduler),
        tasks_(tasks) {}

  // Returns nullopt if the replicas differ or too few answer.
  Task<std::optional<pb::ReadReply>> Read(pb::ReadRequest request, Level level);

 private:
  struct Reading;
  void Start(std::vector<ReadRound::Ask> asks, std::shared_ptr<Reading> reading);
  Task<void> ReadFrom(ReadRound::Ask ask, std::shared_ptr<Reading> reading);
  Task<void> HedgeLater(std::shared_ptr<Reading> reading);
  // Tells the primary, after a pause, that a replica was seen to lag.
  Task<void> RepairLater(Bytes pk);

  const CoordinatorOptions options_;
  const Placement* const placement_;
  Peers* const peers_;
  env::Scheduler* const scheduler_;
  env::TaskSet* const tasks_;
  std::atomic<bool> repairs_{false};  // one at a time; later reads find the others
};

}  // namespace kvfs::replication
