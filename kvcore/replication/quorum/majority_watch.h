// MajorityWatch: a node's calls to its peers, through a FailureDetector, and whether the node
// reaches a majority of a partition's homes.
//
// Owned by the node; what it is built from is borrowed. Thread-safe.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <set>

#include "kvcore/env/clock.h"
#include "kvcore/env/task_set.h"
#include "kvcore/model/peers.h"
#include "kvcore/replication/quorum/absent_replicas.h"
#include "kvcore/replication/quorum/failure_detector.h"
#include "kvcore/replication/quorum/placement.h"
#include "kvcore/replication/quorum/reach.h"

namespace kvfs::replication {

struct MajorityWatchOptions {
  env::NodeId self = 0;
  ReachOptions reach;
  int64_t ask_micros = 300'000;  // what the homes get to answer
  // Whether this node's replica of the partition may not vote. Empty: it always may.
  std::function<bool(uint32_t partition)> is_recovering;
  env::JobBoard* jobs = nullptr;  // may be null
};

class MajorityWatch final : public Peers {
 public:
  MajorityWatch(const MajorityWatchOptions& options, const Placement* placement, Peers* peers,
                env::Clock* clock, env::Scheduler* scheduler);

  // kUnavailable at once for a node that is silent.
  Task<Result<Bytes>> Call(env::NodeId to, Method method, Bytes body,
                           int64_t timeout_micros) override;

  // Whether it is known by now that no majority has answered for long. Asks them again meanwhile.
  bool KnowsOfNone(uint32_t partition);
  // Call it when a request has failed for want of a majority. Replicas that are recovering look
  // reachable, so only asking them tells that no majority is left.
  void OnFailure(uint32_t partition);
  // Finds out; that may take as long as it takes to be sure.
  Task<bool> IsWithout(uint32_t partition);
  // Returns the other replicas that were absent when last asked; none if a majority answered.
  AbsentReplicas AbsentFrom(uint32_t partition);

  // Returns when nothing runs.
  Task<void> Close();

 private:
  struct Asking;

  int64_t Now() { return clock_->MonotonicMicros(); }
  // Returns this node's id if it counts towards a majority, else 0.
  env::NodeId OwnVote(uint32_t partition) const;
  void AskIfDue(uint32_t partition);
  // True: a majority answers.
  Task<bool> AskHomes(uint32_t partition);
  Task<void> AskOne(env::NodeId home, uint32_t partition, std::shared_ptr<Asking> asking);
  Task<void> AskInBackground(uint32_t partition);

  const MajorityWatchOptions options_;
  const Placement* const placement_;
  Peers* const peers_;
  env::Clock* const clock_;
  env::Scheduler* const scheduler_;
  FailureDetector detector_;
  std::atomic<bool> closing_{false};
  std::mutex mutex_;  // guards the three below
  Reach reach_;
  std::map<uint32_t, AbsentReplicas> absent_;  // by partition
  std::set<uint32_t> asking_;  // partitions, in the background
  env::TaskSet tasks_;
};

}  // namespace kvfs::replication
