// Branches: what a home does with requests while no majority of a partition's homes answers, and
// afterwards. It takes transactions into the pk's branch, gives them to the homes it reaches
// before it acknowledges them, and has the branch merged into the trunk as soon as a majority
// answers again. The rules are in doc/design/replication.md, "Without a majority".
//
// Owned by the node; what it is built from is borrowed. Thread-safe, no locks held over a wait.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "kvcore/env/background_job.h"
#include "kvcore/env/clock.h"
#include "kvcore/env/completion.h"
#include "kvcore/env/random.h"
#include "kvcore/env/task_set.h"
#include "kvcore/replication/branches/merge_wait.h"
#include "kvcore/replication/quorum/majority_watch.h"
#include "kvcore/replication/quorum/placement.h"
#include "kvcore/replication/branches/branch_store.h"
#include "kvcore/versioning/hybrid_clock.h"

namespace kvfs::replication {

struct BranchesOptions {
  env::NodeId self = 0;
  uint32_t partition_bits = 8;
  int64_t push_micros = 300'000;       // what another home gets to take one transaction
  int64_t install_micros = 2'000'000;  // and the whole branch, where it has missed some
  int64_t merge_micros = 5'000'000;    // what a primary gets to merge one
  int64_t merge_every_micros = 1'000'000;
  size_t merges_at_once = 4;
  env::JobBoard* jobs = nullptr;  // may be null
};

class Branches {
 public:
  struct Parts {
    const Placement* placement = nullptr;
    BranchStore* store = nullptr;  // of this node
    MajorityWatch* watch = nullptr;
    env::Random* random = nullptr;
    versioning::HybridClock* hybrid_clock = nullptr;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    // As of the primary: what was taken in here. May be empty.
    std::function<void(const Bytes& pk, const std::vector<Bytes>& cks, uint64_t session)> changed{};
    // Whether the node has chunks that nobody would look for here: no branch, which may name them,
    // is merged then. May be empty.
    std::function<bool()> hides_chunks{};
  };
  Branches(const BranchesOptions& options, const Parts& parts);

  // From now on branches are merged as soon as that is possible.
  void Start() { job_.Start(); }
  // Returns when nothing runs.
  Task<void> Close();

  // Degraded requests of whoever is limited to `realm`. REQUIRES: from Parse.
  Task<pb::SubmitReply> Submit(pb::SubmitRequest request, Realm realm = {});
  Task<pb::ReadReply> Read(pb::ReadRequest request, Realm realm = {});
  // OK: this home holds no branch of the pk any more. kUnavailable: not now.
  // kBusy, only with MergeWait::kSlice: a slice is merged, or is still being transferred.
  // Concurrent calls share one merge.
  Task<Status> MergeNow(Bytes pk, MergeWait wait = MergeWait::kWhole);

 private:
  struct Pushes;
  uint32_t PartitionAt(ByteView pk) const;
  std::vector<env::NodeId> OthersOf(uint32_t partition) const;
  Task<Result<BranchStore::Accepted>> TakeIn(pb::SubmitRequest request, Realm realm);
  // Gives it to all others; done when each has taken it, failed, or let its time pass.
  Task<void> PushToAll(pb::BranchPushRequest push);
  Task<void> PushTo(env::NodeId home, std::shared_ptr<const pb::BranchPushRequest> push,
                    std::shared_ptr<Pushes> pushes);
  // The node and state in which the trunk has everything of the branch.
  Task<Result<std::pair<env::NodeId, PkState>>> MergeAtPrimary(Bytes pk);
  // Asks `home` to merge the next slice, and reports its progress.
  Task<Result<pb::MergeReply>> MergeSliceAt(env::NodeId home, Bytes pk, uint64_t slice_bytes);
  // Reports progress every few seconds, until `due` or until `is_over` is set.
  Task<void> ReportTransfer(Bytes pk, int64_t due, std::shared_ptr<const env::StopFlag> is_over);
  void ForgetTransfer(const Bytes& pk);
  Task<Status> TryMerge(Bytes pk);
  Task<void> MergeForWaiters(Bytes pk);
  void ReportSlice(const Bytes& pk);
  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> MergeAll();

  const BranchesOptions options_;
  const Parts parts_;
  struct MergeWaiter {
    MergeWait wait;
    env::Completion<Status> done;
  };
  std::mutex mutex_;                                  // guards the two maps
  std::map<Bytes, std::vector<MergeWaiter>> merges_;  // has an entry for each running merge
  // The monotonic time until which a transfer counts as progress. Only a merged slice or a new
  // network partition extends it, so that a merge that keeps failing lets calls time out.
  std::map<Bytes, int64_t> transfers_due_;
  env::TaskSet tasks_;
  env::BackgroundJob job_{parts_.scheduler, options_.jobs, JobSpec()};
};

}  // namespace kvfs::replication
