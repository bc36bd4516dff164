// RosterKeeper: the background job that has the layout follow the roster, and that tells the roster
// when this node has fetched all content (doc/design/members.md). No user's command waits for it.
//
// Owned by the node; borrows its parts. Thread-safe.
#pragma once

#include <functional>

#include "kvcore/env/background_job.h"
#include "kvcore/journal/replicator.h"
#include "kvcore/node/access/access_keeper.h"
#include "kvcore/node/topology/layout_keeper.h"
#include "kvcore/node/topology/voter_plan.h"

namespace kvfs::node {

class RosterKeeper {
 public:
  struct Parts {
    journal::Replicator* journal = nullptr;
    AccessKeeper* access = nullptr;
    LayoutKeeper* layouts = nullptr;
    const client::RingPlacement* placement = nullptr;
    env::Scheduler* scheduler = nullptr;
    env::JobBoard* jobs = nullptr;
    std::function<bool()> has_roster;  // as ClusterNode::has_roster()
  };
  explicit RosterKeeper(Parts parts) : parts_(std::move(parts)) {}

  void Start() { job_.Start(); }
  // Returns when nothing runs.
  Task<void> Close() { return job_.Stop(); }

 private:
  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> Look();
  // These two return whether they have changed anything.
  Task<Result<bool>> AnnounceFullCopy();
  Task<Result<bool>> MoveVoters();
  Result<std::optional<VoterStep>> Plan(std::set<env::NodeId> reachable) const;

  const Parts parts_;
  env::BackgroundJob job_{parts_.scheduler, parts_.jobs, JobSpec()};
};

}  // namespace kvfs::node
