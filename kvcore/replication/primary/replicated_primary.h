// ReplicatedPrimary: carries transactions out for partitions that have several homes. It
// reigns over a partition under an epoch that a majority of the homes has promised, settles
// what its predecessors left of a pk before it shows or changes anything of it, and has
// every transaction applied by a majority before it answers. The rules, and the
// schedules they stand for, are in doc/design/replication.md.
//
// Owned by the node, which is one of the homes; what it is built from is borrowed.
// Thread-safe. Locks: one per pk, held until a majority has answered.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "kvcore/env/async_mutex.h"
#include "kvcore/env/background_job.h"
#include "kvcore/env/clock.h"
#include "kvcore/model/number_source.h"
#include "kvcore/model/outcome.h"
#include "kvcore/model/transaction.h"
#include "kvcore/replication/primary/full_homes.h"
#include "kvcore/replication/primary/lagging.h"
#include "kvcore/replication/primary/pusher.h"
#include "kvcore/replication/quorum/majority_watch.h"
#include "kvcore/replication/quorum/placement.h"
#include "kvcore/replication/replica/replica.h"
#include "kvcore/versioning/hybrid_clock.h"

namespace kvfs::replication {

struct ReplicatedPrimaryOptions {
  env::NodeId self = 0;
  uint32_t partition_bits = 8;
  uint64_t storage_epoch = 0;  // of the dots minted here
  PusherOptions pusher;
  uint64_t branch_slice_bytes = 4u << 20;  // as in HomeOptions
  int64_t page_timeout_micros = 1'000'000;
  size_t max_hints = 100'000;              // keys that a home has missed something of; of each home
  int64_t hints_every_micros = 1'000'000;  // between two looks at whether it answers again
  int max_waiting = 64;                    // for one pk; more are told kBusy
  size_t max_keys = 65'536;                // remembered as settled, of all partitions
  env::JobBoard* jobs = nullptr;           // may be null
};

class ReplicatedPrimary {
 public:
  struct Parts {
    const Placement* placement = nullptr;
    Replica* replica = nullptr;  // of this node
    Peers* peers = nullptr;
    MajorityWatch* watch = nullptr;  // or none: then nothing is known beforehand
    LocalStore* store = nullptr;
    NumberSource* dots = nullptr;
    versioning::HybridClock* hybrid_clock = nullptr;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    // Told of every transaction that a majority has applied: the clustering keys that it wrote, and
    // the session that asked for it (0: the store itself). May be empty. Called with the pk's lock
    // held, so it must not wait.
    std::function<void(const Bytes& pk, const std::vector<Bytes>& cks, uint64_t session)> changed{};
  };
  ReplicatedPrimary(const ReplicatedPrimaryOptions& options, const Parts& parts);
  ReplicatedPrimary(const ReplicatedPrimary&) = delete;
  ReplicatedPrimary& operator=(const ReplicatedPrimary&) = delete;
  ~ReplicatedPrimary();

  // Of whoever is limited to `realm`. REQUIRES: both from Parse.
  Task<pb::SubmitReply> Submit(pb::SubmitRequest request, Realm realm = {});
  Task<pb::ReadReply> Read(pb::ReadRequest request, Realm realm = {});

  // Merges the branch that `from` holds of a pk into its trunk (merging.cc).
  Task<pb::MergeReply> Merge(pb::MergeRequest request, env::NodeId from);

  // Brings homes that lag behind with the pk up to date, if this node reigns over it, is the one
  // that should, or is told to.
  Task<pb::RepairReply> Repair(pb::RepairRequest request);

  // From now on homes that missed something are brought up to date when they answer again.
  void Start() { job_.Start(); }
  // Of how many keys which homes have missed something.
  std::map<env::NodeId, size_t> Hints() const { return lagging_.Counts(); }

  // Everything that waits is answered kUnavailable or left unknown; returns when nothing runs.
  Task<void> Close();

 private:
  struct Key;
  struct Partition;

  // The lock of a pk whose state is settled under `epoch`.
  struct Hold {
    std::shared_ptr<Key> key;
    env::AsyncMutex::Guard guard;
    Reign reign;
  };
  // The turn to merge a branch of a pk, so that two holders do not send the same slice. Taken
  // before a Hold; requests for the pk do not wait for it.
  struct MergeTurn {
    std::shared_ptr<Key> key;
    env::AsyncMutex::Guard guard;
  };

  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> RepairLagging();
  // Of a pk that somebody else reigns over. True: the home has what it had missed; else the others
  // were told.
  Task<bool> HandOver(env::NodeId home, Bytes pk);
  bool KnowsOfNoMajority(uint32_t partition);
  // The same after a failed request, which makes this node look into it.
  bool FailedWithoutMajority(uint32_t partition);
  // Returns the error for a partition without a quorum, naming the replicas that are absent.
  Status NoQuorum(uint32_t partition);
  uint32_t PartitionAt(ByteView pk) const;
  Task<Result<PkState>> MergeHeld(const Hold& hold, Bytes pk, const MergePlanner& planner);
  // Merges the next slice of the branch, or all of a small one.
  Task<Result<PkState>> MergeSlice(pb::MergeRequest request, env::NodeId holder, bool* has_more);
  Task<MergeTurn> AwaitMergeTurn(Bytes pk);
  Task<Result<Hold>> LockSettled(Bytes pk);
  Task<Result<Epoch>> EnsureReign(uint32_t partition);
  bool Reigns(const Reign& reign);
  bool HasReign(uint32_t partition);
  // Somebody has promised a higher epoch than the reign's.
  void EndReign(const Reign& reign, const Epoch& promised);
  std::shared_ptr<Key> KeyOf(uint32_t partition, const Bytes& pk);
  Task<Status> Settle(const Hold& hold, Bytes pk);
  // That a majority still obeys the epoch: what was read meanwhile was the latest.
  Task<Status> Confirm(const Hold& hold);
  // OK: a majority has applied it. kOutcomeUnknown: it may have, or may yet. Any other error:
  // nobody has, nor will.
  Task<Status> Replicate(const Hold& hold, pb::ApplyRequest request);
  // That a majority has on disk what the pk is here.
  Task<Status> SyncAtMajority(const Hold& hold, Bytes pk);
  // Checks the transaction, has it applied, and says what became of it.
  Task<Result<Outcome>> Decide(const Hold& hold, pb::SubmitRequest request, Realm realm,
                               versioning::HybridTime* time);
  Result<Outcome> Recorded(const pb::SubmitRequest& request);  // kNotFound
  // kNoSpace: here, or at so many homes that no majority has room for something new.
  Task<Status> HaveRoom(uint32_t partition, uint64_t bytes);

  const ReplicatedPrimaryOptions options_;
  const Parts parts_;
  Lagging lagging_;
  FullHomes full_homes_;
  Pusher pusher_;
  std::vector<std::unique_ptr<Partition>> partitions_;
  env::TaskSet tasks_;
  env::BackgroundJob job_{parts_.scheduler, options_.jobs, JobSpec()};
};

}  // namespace kvfs::replication
