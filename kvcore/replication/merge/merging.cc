// The part of ReplicatedPrimary that takes branches into the trunk: doc/design/replication.md,
// "Without a majority".
#include <algorithm>
#include <utility>

#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/slow_link.h"
#include "kvcore/model/store_items.h"
#include "kvcore/replication/branches/branch_merge.h"
#include "kvcore/replication/primary/replicated_primary.h"
#include "kvcore/replication/branches/branch_fetch.h"

namespace kvfs::replication {

Task<Result<PkState>> ReplicatedPrimary::MergeHeld(const Hold& hold, Bytes pk,
                                                   const MergePlanner& planner) {
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t counter, co_await parts_.dots->Take(1));
  MergeContext context;
  context.dot = {options_.storage_epoch, counter};
  context.time = parts_.hybrid_clock->Now(parts_.clock->WallNanos());
  KVFS_CO_ASSIGN_OR_RETURN(const MergePlan plan, planner(context));
  KVFS_CO_ASSIGN_OR_RETURN(const PkState previous, parts_.replica->store.StateOf(pk));
  if (plan.is_merged) {
    Status confirmed = co_await Confirm(hold);
    KVFS_CO_RETURN_IF_ERROR(confirmed);
    co_return previous;
  }
  const PkState next = After(previous, hold.reign.epoch);
  const Bytes changed_pk = pk;
  pb::ApplyRequest apply;
  ToEntries(plan.writes, PkPrefix(pk).size(), apply.mutable_entries());
  apply.set_pk(std::move(pk));
  *apply.mutable_epoch() = ToProto(hold.reign.epoch);
  *apply.mutable_previous() = ToProto(previous);
  *apply.mutable_next() = ToProto(next);
  // What was synced in the branch is given up for this.
  apply.set_sync(true);
  Status replicated = co_await Replicate(hold, std::move(apply));
  KVFS_CO_RETURN_IF_ERROR(replicated);
  if (parts_.changed && !plan.changed.empty()) {
    parts_.changed(changed_pk, plan.changed, 0);
  }
  co_return next;
}

Task<Result<PkState>> ReplicatedPrimary::MergeSlice(pb::MergeRequest request, env::NodeId holder,
                                                    bool* has_more) {
  const Bytes& pk = request.pk();
  const MergeTurn turn = co_await AwaitMergeTurn(pk);
  StoreItems items(parts_.store);
  BranchCounts have;
  {
    KVFS_CO_ASSIGN_OR_RETURN(const Hold hold, co_await LockSettled(pk));
    KVFS_CO_ASSIGN_OR_RETURN(have, MergedOf(&items, pk));
  }
  const int64_t page_micros =
      options_.page_timeout_micros +
      SlowLinkMicros(std::min(request.slice_bytes(), options_.branch_slice_bytes));
  // The key stays unlocked during the transfer. A request that had to wait for it would go on to
  // the next replica, which would depose this one before each merge.
  BranchFetch fetch{pk, holder, have, options_.branch_slice_bytes, page_micros};
  const auto fetched = co_await FetchBranch(parts_.peers, std::move(fetch));
  if (!fetched.ok() && fetched.status().code() != Code::kNotFound) {
    co_return fetched.status();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Hold hold, co_await LockSettled(pk));
  if (!fetched.ok()) {
    co_return parts_.replica->store.StateOf(pk);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const BranchCounts merged, MergedOf(&items, pk));
  if (!CoversAll(merged, have)) {  // possible only if a majority has lost its disks
    co_return Status::Unavailable("the trunk has lost the merge that this slice follows");
  }
  *has_more = fetched->has_more;
  const MergePlanner planner = [&](const MergeContext& context) {
    return PlanMerge(fetched->branch, pk, context, &items);
  };
  co_return co_await MergeHeld(hold, pk, planner);
}

Task<pb::MergeReply> ReplicatedPrimary::Merge(pb::MergeRequest request, env::NodeId from) {
  const Bytes& pk = request.pk();
  bool has_more = false;
  const Result<PkState> merged = co_await MergeSlice(request, from, &has_more);
  pb::MergeReply reply;
  reply.set_merged(merged.ok());
  if (merged.ok()) {
    *reply.mutable_state() = ToProto(*merged);
    reply.set_has_more(has_more);
  } else {
    // kBusy: this node has lost to another primary, and is worth asking again.
    const Code code = merged.status().code();
    const uint32_t partition = PartitionAt(pk);
    const bool is_fit = merged.status().reason() != Reason::kNoMajority &&
                        !KnowsOfNoMajority(partition) && !parts_.replica->transfer.IsBusy(pk) &&
                        !parts_.replica->store.IsRecovering(partition);
    const bool has_lost = is_fit && (code == Code::kUnavailable || code == Code::kOutcomeUnknown);
    reply.set_code(static_cast<uint32_t>(has_lost ? Code::kBusy : code));
    reply.set_message(merged.status().message());
  }
  co_return reply;
}

}  // namespace kvfs::replication
