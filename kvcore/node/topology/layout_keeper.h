// LayoutKeeper: a node's part in the layouts of its cluster. It takes part in deciding which comes
// next (ring/layout_agreement.h), learns of those that others have decided, and makes each durable
// before it counts: from then on requests by older ones are refused here (node/rpc.h).
//
// Owned by the node; what it is built from is borrowed. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>

#include "kvcore/client/placement/ring_placement.h"
#include "kvcore/client/placement/told_layouts.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/env/background_job.h"
#include "kvcore/env/clock.h"
#include "kvcore/env/task_set.h"
#include "kvcore/node/rpc/rpc.h"
#include "kvcore/node/store/layout_note.h"

namespace kvfs::node {

class LayoutKeeper {
 public:
  struct Parts {
    replication::LocalStore* store = nullptr;
    Rpc* rpc = nullptr;
    client::RingPlacement* placement = nullptr;  // of `kept`
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    // Told of the layouts in force when these have changed; must not wait. May be empty.
    std::function<void(const ring::LayoutStage&)> changed{};
    // Awaited before a node passes a forced layout, with the view that it is about to take.
    std::function<Task<Status>(ring::RingView)> before_force{};
    std::function<void()> after_force{};
    // Whether the node stays a member when a forced layout leaves it out.
    std::function<bool()> is_listed{};
    // Such a node gets into no layout, and changes none. May be empty.
    std::function<bool(env::NodeId)> is_read_only{};
    env::JobBoard* jobs = nullptr;  // may be null
  };
  LayoutKeeper(const ring::LayoutAgreement::Options& options, env::NodeId self,
               const KeptLayouts& kept, Parts parts);

  void Start() { job_.Start(); }
  // Has `next` decided, the layout behind the newest. kConflict: another one was; kBusy: the last
  // change is not complete; kUnavailable: no majority of the members answers, and it may be decided
  // later; kInvalidArgument.
  Task<Status> Propose(std::shared_ptr<const ring::Layout> next);
  // Durably puts `next` in force without a vote or a transition. Unless it is a forced layout, the
  // caller must know that this node holds every decided write, and that the other members are gone.
  // kConflict: `next` does not follow the newest layout.
  Task<Status> Impose(std::shared_ptr<const ring::Layout> next);
  // Whether the cluster has forced a layout without this node, which must then stop.
  bool is_expelled() const { return is_expelled_; }
  // A message of the agreement.
  void Take(env::NodeId from, Bytes body);
  // `from` goes by newer layouts.
  void Seen(env::NodeId from);
  // Goes over to what another node goes by, if that is newer.
  Task<Status> LearnFrom(env::NodeId node);
  // The transition to this layout is over: what was decided by the one before is with a majority of
  // the new homes, on their disks.
  Task<Status> Complete(ring::LayoutId layout);
  // While a node may have lost its disk and knows only what it was started with, it learns of no
  // layout from others, until it has met one that goes by the same: it may have had part in newer
  // ones, and would not know.
  void SetMayLearn(bool may_learn) { may_learn_ = may_learn; }

  // Returns when nothing runs.
  Task<void> Close();

 private:
  using Output = ring::LayoutAgreement::Output;

  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> Tick();
  Task<void> TakeNow(env::NodeId from, Bytes body);
  Task<void> Follow(env::NodeId from);
  // REQUIRES: mutex_ held.
  Task<Status> CarryOut(Output out);
  // What could not be saved is taken back, and the own proposal ends. REQUIRES: mutex_ held.
  Status AfterSaving(Status saved);
  // Takes `view`, whose newest layout `from` says is decided. REQUIRES: mutex_ held.
  Task<Status> Adopt(env::NodeId from, ring::RingView view);
  Status CheckRights(const ring::Layout& next) const;
  void EndProposal(Status outcome);
  void GoOver(ring::RingView view);

  const env::NodeId self_;
  const Parts parts_;
  const int64_t tick_micros_;
  std::atomic<bool> following_{false};
  std::atomic<bool> may_learn_{true};
  std::atomic<bool> is_expelled_{false};
  env::AsyncMutex
      mutex_;  // held until an output is carried out; guards the rest but tasks_ and job_
  ring::LayoutAgreement agreement_;
  ring::AgreementState durable_;
  std::optional<env::Completion<Status>> proposal_;
  env::TaskSet tasks_;
  env::BackgroundJob job_{parts_.scheduler, parts_.jobs, JobSpec()};
};

}  // namespace kvfs::node
