// BranchTxn: plans one transaction on the branch of a partition key, and yields the entries to
// store for it. It reads the store and never writes. Rule numbers refer to
// doc/design/replication.md.
//
// Lives for one BranchStore::Accept(), with the partition locked.
#pragma once

#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "kvcore/model/latest_note.h"
#include "kvcore/model/outcome.h"
#include "kvcore/proto/replication.pb.h"
#include "kvcore/replication/branches/branch_view.h"
#include "kvcore/replication/store/replica_store.h"

namespace kvfs::replication {

class BranchTxn {
 public:
  // `dot` is the next unused dot of this replica's actor in the branch.
  BranchTxn(ReplicaStore* replica, BranchView view, versioning::Dot dot,
            versioning::HybridTime time)
      : replica_(replica), view_(std::move(view)), dot_(dot), time_(time) {}

  // Copies the trunk's latest transaction into the branch under its original dot, because a quorum
  // may never receive it (rule 25). Must precede Plan(); may advance dot().
  Status Adopt(const LatestNote& latest);
  // Copies a decided transaction into the branch in the same way, unless the trunk, which is in
  // state `here`, has it (rule 34). `latest` has the trunk's changes that may be undecided.
  Status Replay(const pb::DecidedWrite& write, const PkState& here,
                const std::optional<LatestNote>& latest);
  // Checks the request's preconditions and, if they hold, plans its writes.
  Result<Outcome> Plan(const pb::SubmitRequest& request);
  // Returns the branch entries, as clustering key and value, that record all of the above and
  // `outcome` as the outcome of `op`. Call it once.
  std::vector<std::pair<Bytes, Bytes>> Finish(const OpId& op, const Outcome& outcome);

  const versioning::Dot& dot() const { return dot_; }

 private:
  // If the client has seen a later trunk state than this replica, relaxes the preconditions that
  // only that state could confirm (rule 26).
  Status TrustClientState(const PkState& seen, Txn* txn);
  // Adopts `written` in place of `replaced`, of earlier replayed versions and perhaps of the
  // trunk's.
  Status ReplayItem(const Bytes& ck, versioning::Sibling written,
                    const versioning::Context& replaced, bool replaces_trunk);

  ReplicaStore* const replica_;
  BranchView view_;
  versioning::Dot dot_;
  const versioning::HybridTime time_;
  versioning::Context seen_;  // Versions that the client has seen and this replica has not.
  std::map<Bytes, versioning::VersionedValue> items_;    // From Plan(), by clustering key.
  std::map<Bytes, versioning::VersionedValue> adopted_;  // From Adopt(), by clustering key.
  std::map<Bytes, versioning::Context> replayed_;        // From Replay(), by clustering key.
  std::map<Bytes, Outcome> adopted_outcomes_;            // From Adopt(), by OutcomeCk().
};

// Returns whether the request requires a version that a decided transaction has replaced. Versions
// never return, so no further attempt of the request can succeed on the trunk (rule 19).
Result<bool> RequiresReplacedVersion(LocalStore* store, const pb::SubmitRequest& request,
                                     const std::optional<LatestNote>& latest);
// The inverse of OutcomeCk().
OpId OpOfOutcomeCk(const Bytes& outcome_ck);

}  // namespace kvfs::replication
