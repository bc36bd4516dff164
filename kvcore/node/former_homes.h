// FormerHomes: which members may still hold a branch of a partition that they keep no more. A
// layout changes without those who are cut off, and they go on as homes by the one they know. Until
// each has said that it knows better and has merged everything, nothing may be reclaimed that it
// could have built on (doc/replication.md, rule 27).
//
// Owned by the node; what it is built from is borrowed. Thread-safe.
#pragma once

#include <atomic>
#include <map>
#include <mutex>

#include "kvcore/client/ring_placement.h"
#include "kvcore/env/task_set.h"
#include "kvcore/replication/local_store.h"
#include "kvcore/replication/peers.h"

namespace kvfs::node {

class FormerHomes {
 public:
  FormerHomes(const client::RingPlacement* placement, replication::Peers* peers,
              replication::LocalStore* store, env::Scheduler* scheduler);

  void Start() { tasks_.Start(Run()); }
  // Whether a member that is no home of the partition has yet to say so.
  bool MayHoldBranch(uint32_t partition) const;
  // Returns when nothing runs.
  Task<void> Close();

 private:
  Task<void> Run();
  Task<void> Ask(env::NodeId member);
  std::vector<env::NodeId> Unheard(const ring::RingView& layouts) const;

  const client::RingPlacement* const placement_;
  replication::Peers* const peers_;
  replication::LocalStore* const store_;
  env::Scheduler* const scheduler_;
  std::atomic<bool> closing_{false};
  // Numbers of layouts: there is no branch by an earlier one, at any member, and at each.
  std::atomic<uint64_t> all_since_{1};
  mutable std::mutex mutex_;  // guards the next
  std::map<env::NodeId, uint64_t> since_;
  env::TaskSet tasks_;
};

}  // namespace kvfs::node
