// GuardedPeers: a client's calls to nodes, through a FailureDetector, and a placement that names
// those homes last that are unreachable or do not answer in time.
//
// Owned by the ClusterClient; borrowed parts. Thread-safe.
#pragma once

#include <utility>
#include <vector>

#include "kvcore/env/clock.h"
#include "kvcore/model/peers.h"
#include "kvcore/replication/quorum/failure_detector.h"
#include "kvcore/replication/quorum/placement.h"

namespace kvfs::client {

struct GuardedPeersOptions {
  replication::FailureDetectorOptions detector;
  int failures_to_avoid = 2;  // so many in a row, and a node is asked last. 1 .. 100
};

class GuardedPeers final : public replication::Peers, public replication::Placement {
 public:
  GuardedPeers(const GuardedPeersOptions& options, replication::Peers* peers,
               const replication::Placement* placement, env::Clock* clock,
               env::Scheduler* scheduler)
      : options_(options),
        placement_(placement),
        detector_(options.detector, peers, clock, scheduler) {}

  // kUnavailable at once for a node that is silent; kOutcomeUnknown as soon as it becomes so.
  Task<Result<Bytes>> Call(env::NodeId to, replication::Method method, Bytes body,
                           int64_t timeout_micros) override {
    return detector_.Call(to, method, std::move(body), timeout_micros);
  }
  // Those that answer first; among equals in order of preference.
  std::vector<env::NodeId> HomesOf(uint32_t partition) const override;
  replication::Electorate ElectorateOf(uint32_t partition) const override;
  replication::Electorate ChunkElectorateOf(uint32_t partition) const override;
  bool IsThin(env::NodeId node) const override { return placement_->IsThin(node); }
  std::vector<env::NodeId> FallbacksOf(uint32_t partition) const override {
    return placement_->FallbacksOf(partition);
  }
  uint64_t Version() const override { return placement_->Version(); }
  // Within the time after which a node that is waited for counts as silent.
  bool HasAnsweredLately(env::NodeId node) const { return detector_.HasAnsweredLately(node); }

  // Returns when nothing runs. No call may come afterwards.
  Task<void> Close() { return detector_.Close(); }

 private:
  void PutHealthyFirst(std::vector<env::NodeId>* homes) const;

  const GuardedPeersOptions options_;
  const replication::Placement* const placement_;
  replication::FailureDetector detector_;
};

}  // namespace kvfs::client
