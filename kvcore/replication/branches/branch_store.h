// BranchStore: the writes that this replica holds without a quorum.
//
// The *trunk* of a partition key is the history that quorums have decided. Its *branch* is an
// overlay of versioned values beside the trunk, kept until a primary has merged it. This class
// stores branches and exchanges them with other replicas; `Branches` decides when to use, push and
// merge them. Rule numbers refer to doc/design/replication.md, "Without a majority".
//
// Owned by the Replica; borrows its constructor arguments. Thread-safe.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/base/task.h"
#include "kvcore/model/latest_note.h"
#include "kvcore/model/peers.h"
#include "kvcore/model/realm.h"
#include "kvcore/proto/replication.pb.h"
#include "kvcore/replication/branches/branch_view.h"
#include "kvcore/replication/store/replica_store.h"

namespace kvfs::replication {

class BranchStore {
 public:
  struct Options {
    uint64_t slice_bytes = 0;  // A larger branch gets a BranchLog.
    uint64_t page_bytes = 0;
    int64_t page_timeout_micros = 0;
  };
  BranchStore(const Options& options, ReplicaStore* replica, Peers* peers);
  BranchStore(const BranchStore&) = delete;
  BranchStore& operator=(const BranchStore&) = delete;

  // ---- Requests of clients, which may be restricted to the subtree `realm` ----

  struct Accepted {
    Outcome outcome;
    // There is nothing to push: the trunk had decided the operation, or a precondition failed.
    bool is_decided = false;
    pb::BranchPushRequest push;  // For ApplyPush() on the other replicas.
  };
  // Runs the transaction in the key's branch, on this replica only. `actor` is an unused id, taken
  // if this process has no actor in the branch yet (rule 15). Errors:
  //   kUnavailable     the key is strong, or the outcome of an earlier attempt is not known here
  //   kOutcomeUnknown  a precondition failed here, but an earlier attempt may still succeed
  //   kNoSpace         the disk is full
  //   kReadOnly        the transaction writes outside `realm`
  Task<Result<Accepted>> Accept(pb::SubmitRequest request, uint64_t actor,
                                versioning::HybridTime time, Realm realm = {});
  // Reads the trunk overlaid with the branch. Returns StrongRefusal() for a strong key.
  Task<Result<pb::ReadReply>> Read(pb::ReadRequest request, Realm realm = {});

  // ---- Exchange with other replicas ----

  // Adds one transaction of another replica's branch. Replies `held` = false if an earlier one is
  // missing (rule 16); the sender then asks for Pull().
  Task<Result<pb::BranchReply>> ApplyPush(pb::BranchPushRequest request);
  // Fetches the branch of `source` and joins it into the local one.
  Task<Result<pb::BranchReply>> Pull(Bytes pk, env::NodeId source, bool sync);
  // Answers one page request of FetchBranch().
  Task<Result<pb::BranchPageReply>> ServePage(pb::BranchPageRequest request);

  // ---- Merging ----

  Result<bool> Contains(ByteView pk) const;
  // Returns about how many bytes of the branch are merged in one transaction.
  Result<uint64_t> SliceBytes(const Bytes& pk) const;
  // Returns up to `limit` keys that have a branch, starting after `after`.
  Result<std::vector<Bytes>> List(ByteView after, size_t limit) const;
  // Deletes a branch that was merged in the decided state `merged_in`. Returns false and keeps it
  // until the local trunk has reached that state and contains the whole branch (rule 21). A former
  // replica (`is_replica` false) deletes at once: its trunk is unused and its branch cannot grow.
  Task<Result<bool>> DropMerged(Bytes pk, PkState merged_in, bool is_replica);

 private:
  // What this process remembers about one branch.
  struct BranchInfo {
    uint64_t actor = 0;  // 0 until this process has accepted a transaction.
    uint64_t bytes = 0;  // An upper bound on the size until it has a log; 0 if not measured.
    bool has_log = false;
    PkState adopted;  // The trunk state whose latest transaction was copied into the branch.
  };

  Status Measure(const Bytes& pk, BranchInfo* info) const;

  // All of these require the partition lock.

  BranchInfo& InfoOf(const Bytes& pk) { return infos_[replica_->PartitionOfKey(pk)][pk]; }
  // The body of Accept(). Updates `position` if it writes.
  Result<Accepted> AcceptLocked(const pb::SubmitRequest& request, uint64_t actor,
                                versioning::HybridTime time, Position* position);
  // Joins `other` into the local branch.
  Result<Position> Join(const Bytes& pk, const Branch& other, bool sync);
  // Deletes a bounded part of a merged branch. Returns true when nothing is left.
  Result<bool> DropSome(const Bytes& pk);
  // Writes to the branch, and to its log if it is large.
  Result<Position> Write(const Bytes& pk, std::vector<StoreWrite> writes, bool sync);
  Status RefuseStrong(ByteView pk);
  // Returns what the trunk's latest transaction did, if that is recorded.
  Result<std::optional<LatestNote>> LatestOf(ByteView pk);
  // Returns the outcome of `op` if a replica accepted it into the branch. If the branch has only
  // adopted it from the trunk, sets `adopted` instead: no client has received that outcome.
  Result<std::optional<Outcome>> OutcomeInBranch(ByteView pk, const OpId& op,
                                                 std::optional<Outcome>* adopted = nullptr);
  // Returns whether `op`, which the trunk has recorded, is in its latest transaction and so may
  // lack a quorum (rule 20). Returns kUnavailable if that is not known.
  Result<bool> IsInFlight(ByteView pk, const OpId& op);
  Status ReadEntry(BranchView* view, const Bytes& pk, const Bytes& ck, pb::ReadReply* reply);

  const Options options_;
  ReplicaStore* const replica_;
  LocalStore* const store_;
  Peers* const peers_;
  std::vector<std::map<Bytes, BranchInfo>> infos_;  // By partition, guarded by its lock.
};

}  // namespace kvfs::replication
