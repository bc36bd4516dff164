// FormerHomes: which nodes may still hold a branch of a partition that they keep no more. A
// layout changes without those who are cut off, and they go on as homes by the one they know. Until
// each has said that it knows better and has merged everything, nothing may be reclaimed that it
// could have built on (doc/design/replication.md, rule 27).
//
// Owned by the node; what it is built from is borrowed. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <set>
#include <vector>

#include "kvcore/client/placement/ring_placement.h"
#include "kvcore/env/background_job.h"
#include "kvcore/env/clock.h"
#include "kvcore/model/local_store.h"
#include "kvcore/model/peers.h"

namespace kvfs::node {

struct FormerHomesOptions {
  // How long after a change, or their last contact, those are waited for that are no members: who
  // was taken out may be dead for good. 0 .. a year.
  int64_t outsiders_micros = 600'000'000;
};

class FormerHomes {
 public:
  struct Parts {
    const client::RingPlacement* placement = nullptr;
    replication::Peers* peers = nullptr;
    replication::LocalStore* store = nullptr;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    std::function<std::vector<env::NodeId>()> others;  // all nodes that are known of
    env::JobBoard* jobs = nullptr;                     // may be null
  };
  FormerHomes(const FormerHomesOptions& options, Parts parts);

  void Start();
  // Whether a node that is no home of the partition has yet to say so.
  bool MayHoldBranch(uint32_t partition) const;
  // Records that `node` has sent this node a kTransfers request or reply. A removed node that
  // returns late is thereby waited for again.
  void NoteContact(env::NodeId node);
  // Whether every member has had such a request from this node under the present layout, or has
  // been waited for as long as an outsider is.
  bool HasContactedMembers() const;
  // Returns when nothing runs.
  Task<void> Close() { return job_.Stop(); }

 private:
  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> Look();
  Task<void> Ask(env::NodeId node, uint64_t layout);
  std::vector<env::NodeId> Unheard(const ring::RingView& layouts) const;

  const FormerHomesOptions options_;
  const Parts parts_;
  // Numbers of layouts: there is no branch by an earlier one, at any node, and at each.
  std::atomic<uint64_t> all_since_{1};
  std::atomic<uint64_t> outsiders_given_up_{0};  // the layout for which their time is over
  mutable std::mutex mutex_;                     // guards the next four
  std::map<env::NodeId, uint64_t> since_;
  std::map<env::NodeId, uint64_t> answered_in_;    // the layout of the last answered request
  std::map<env::NodeId, int64_t> contact_micros_;  // see NoteContact()
  std::set<env::NodeId> lost_;  // outsiders of a forced layout; later changes do not wait for them
  // Only the job uses these three.
  uint64_t number_ = 0;  // of the layout at the latest look
  int64_t changed_micros_ = 0;
  std::vector<env::NodeId> known_;  // at a forced layout; they enter lost_ at the next look
  env::BackgroundJob job_{parts_.scheduler, parts_.jobs, JobSpec()};
};

}  // namespace kvfs::node
