// AbsenceKeeper: the background job that takes a long dead node out of the layout, so that its
// copies are rebuilt, and lets it join again when it returns (doc/design/ring.md).
//
// Owned by the node; borrows its parts. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <set>

#include "kvcore/membership/view.h"
#include "kvcore/node/topology/absence_plan.h"
#include "kvcore/node/topology/layout_keeper.h"

namespace kvfs::node {

class AbsenceKeeper {
 public:
  struct Parts {
    env::NodeId self = 0;
    int64_t dead_micros = 0;  // after which a node is taken out; 0: never
    LayoutKeeper* layouts = nullptr;
    const client::RingPlacement* placement = nullptr;
    replication::Peers* peers = nullptr;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    env::JobBoard* jobs = nullptr;
    // Returns null where the job has nothing to do.
    std::function<std::shared_ptr<const membership::View>()> view;
    std::function<uint64_t()> stored_bytes;  // of this node
  };
  explicit AbsenceKeeper(Parts parts) : parts_(std::move(parts)) {}

  void set_dead_micros(int64_t micros) { dead_micros_ = micros; }

  void Start() { job_.Start(); }
  // Returns when nothing runs.
  Task<void> Close() { return job_.Stop(); }

 private:
  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> Look();
  AbsenceFacts Observe(const ring::Layout& layout, const membership::View& view);
  // Takes the nodes that are marked for maintenance out of `facts->long_dead`.
  Task<Status> SpareMarked(const ring::Layout* layout, AbsenceFacts* facts);
  Task<Status> CheckRoom(const ring::Layout* layout, const ring::Plan* plan,
                         const AbsenceFacts* facts);

  const Parts parts_;
  std::atomic<int64_t> dead_micros_{parts_.dead_micros};
  std::map<env::NodeId, int64_t> dead_since_;  // by this process's clock; only the job uses it
  // The marks as last collected, so that the members are not asked in each pass. Only the job uses
  // them, and never to allow a rebuild.
  std::set<env::NodeId> marked_;
  int64_t marked_until_micros_ = 0;
  env::BackgroundJob job_{parts_.scheduler, parts_.jobs, JobSpec()};
};

}  // namespace kvfs::node
