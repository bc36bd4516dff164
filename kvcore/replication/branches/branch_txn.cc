#include "kvcore/replication/branches/branch_txn.h"

#include <algorithm>
#include <set>

#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/store_items.h"
#include "kvcore/model/transaction.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::replication {
namespace {

using versioning::Dot;
using versioning::Sibling;
using versioning::VersionedValue;

bool NamesDot(const Assert& one) {
  constexpr uint64_t kOfSiblings = uint64_t{1} << 63;  // Set by IdOf() if there is no single dot.
  return one.kind == Assert::Kind::kVersion && one.version != VersionId{} &&
         (one.version.low & kOfSiblings) == 0;
}

// Keeps only the siblings of the actors in `written`. A merge also rewrites older siblings. Those
// are decided, so the adopted value must neither resurrect nor supersede them.
void RemoveDecidedSiblings(const std::set<Dot>& written, VersionedValue* value) {
  std::set<uint64_t> actors;  // Of the siblings that stay; the context must cover them.
  for (const Sibling& one : value->siblings) {
    if (written.contains(one.dot)) {
      actors.insert(one.dot.epoch);
    }
  }
  for (const Sibling& one : value->siblings) {
    for (Dot& seen : value->context) {
      if (seen.epoch == one.dot.epoch && !actors.contains(seen.epoch)) {
        seen.counter = std::min(seen.counter, one.dot.counter - 1);
      }
    }
  }
  std::erase_if(value->siblings,
                [&](const Sibling& one) { return !actors.contains(one.dot.epoch); });
  std::erase_if(value->context, [](const Dot& seen) { return seen.counter == 0; });
}

// Returns whether the branch's value `own` has superseded every sibling of `erased`.
bool HasReplaced(const VersionedValue& own, const VersionedValue& erased) {
  return std::all_of(erased.siblings.begin(), erased.siblings.end(), [&](const Sibling& gone) {
    return Covers(own.context, gone.dot) &&
           std::none_of(own.siblings.begin(), own.siblings.end(),
                        [&](const Sibling& one) { return one.dot == gone.dot; });
  });
}

Sibling Tombstone(const Dot& dot, versioning::HybridTime time) { return {dot, time, true, {}}; }

}  // namespace

OpId OpOfOutcomeCk(const Bytes& outcome_ck) {
  return DecodeBranchOutcomeCk(outcome_ck + Bytes(sizeof(uint64_t), '\0')).first;
}

Result<bool> RequiresReplacedVersion(LocalStore* store, const pb::SubmitRequest& request,
                                     const std::optional<LatestNote>& latest) {
  for (const Assert& one : TxnOf(request).asserts) {
    if (!NamesDot(one) || !latest.has_value() || latest->changes.contains(one.ck)) {
      continue;  // The latest transaction may be undecided.
    }
    KVFS_ASSIGN_OR_RETURN(const auto stored,
                          StoreItems(store).Read(PkPrefix(request.pk()) + one.ck));
    if (!stored.has_value()) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const VersionedValue value, versioning::Decode(*stored));
    const Dot dot{one.version.high, one.version.low};
    if (Covers(value.context, dot) && !std::ranges::contains(value.siblings, dot, &Sibling::dot)) {
      return true;
    }
  }
  return false;
}

Status BranchTxn::Adopt(const LatestNote& latest) {
  StoreItems trunk(replica_->local());
  std::set<Dot> written;  // The dots of the operations that `latest` records.
  for (const auto& [ck, erased] : latest.changes) {
    if (!IsOutcomeCk(ck)) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const auto stored, trunk.Read(view_.trunk_prefix() + ck));
    KVFS_ASSIGN_OR_RETURN(const Outcome recorded, DecodeOutcome(stored.value_or("")));
    if (!recorded.conflict) {
      adopted_outcomes_[ck] = recorded;
      written.insert({recorded.version.high, recorded.version.low});
    }
  }
  // Tombstones get the dot of the operation that erased the item. If `latest` merged several
  // operations, they get a fresh dot instead. They must not share the dot of the new transaction: a
  // merge drops that dot if the same operation also ran elsewhere.
  std::optional<Dot> eraser;
  if (written.size() == 1) {
    eraser = *written.begin();
  }
  for (const auto& [ck, erased] : latest.changes) {
    if (IsOutcomeCk(ck)) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const auto put, trunk.Read(view_.trunk_prefix() + ck));
    KVFS_ASSIGN_OR_RETURN(const auto own, view_.Own(ck));
    if (put.has_value()) {
      KVFS_ASSIGN_OR_RETURN(VersionedValue value, versioning::Decode(*put));
      RemoveDecidedSiblings(written, &value);
      if (!value.siblings.empty()) {
        adopted_[ck] = own.has_value() ? versioning::Merge(*own, value) : value;
      }
    } else if (erased.has_value() && !(own.has_value() && HasReplaced(*own, *erased))) {
      if (!eraser.has_value()) {
        eraser = dot_;
        ++dot_.counter;
      }
      const VersionedValue gone = Supersede(*erased, Tombstone(*eraser, time_));
      adopted_[ck] = own.has_value() ? versioning::Merge(*own, gone) : gone;
    }
  }
  return Status::Ok();
}

Status BranchTxn::Replay(const pb::DecidedWrite& write, const PkState& here,
                         const std::optional<LatestNote>& latest) {
  const pb::SubmitRequest& txn = write.txn();
  const OpId op{txn.op().session(), txn.op().sequence()};
  const PkState state = FromProto(write.state());
  StoreItems trunk(replica_->local());
  KVFS_ASSIGN_OR_RETURN(const bool is_recorded, trunk.Contains(OutcomeKey(txn.pk(), op)));
  if (state <= here || is_recorded) {
    return Status::Ok();
  }
  const Dot dot{write.outcome().version_high(), write.outcome().version_low()};
  adopted_outcomes_[OutcomeCk(op)].version = {dot.epoch, dot.counter};
  const Txn decided = TxnOf(txn);
  versioning::Context asserted;
  for (const Assert& one : decided.asserts) {
    if (NamesDot(one) && one.version.low != 0) {
      asserted = versioning::Join(asserted, {{one.version.high, one.version.low}});
    }
  }
  // All writes share one dot, so a second write to an item could not replace the first.
  for (const auto& [ck, value] : FinalValues(decided)) {
    // The latest transaction of an earlier term may never have reached the write's primary.
    const bool is_decided =
        here.epoch == state.epoch || (latest.has_value() && !latest->changes.contains(ck));
    Sibling written =
        value != nullptr ? Sibling{dot, write.time(), false, *value} : Tombstone(dot, write.time());
    KVFS_RETURN_IF_ERROR(
        ReplayItem(ck, std::move(written), asserted, is_decided && write.time() != 0));
  }
  return Status::Ok();
}

Status BranchTxn::ReplayItem(const Bytes& ck, Sibling written, const versioning::Context& replaced,
                             bool replaces_trunk) {
  VersionedValue value;
  KVFS_ASSIGN_OR_RETURN(const auto stored,
                        StoreItems(replica_->local()).Read(view_.trunk_prefix() + ck));
  if (replaces_trunk && stored.has_value()) {
    KVFS_ASSIGN_OR_RETURN(value, versioning::Decode(*stored));
  }
  value.context = versioning::Join(versioning::Join(value.context, replaced), replayed_[ck]);
  value = Supersede(value, std::move(written));
  replayed_[ck] = value.context;
  KVFS_ASSIGN_OR_RETURN(auto own, view_.Own(ck));
  if (const auto adopted = adopted_.find(ck); adopted != adopted_.end()) {
    own = adopted->second;
  }
  value = own.has_value() ? versioning::Merge(*own, value) : value;
  if (value.siblings.empty()) {
    return Status::InvalidArgument("replayed writes replace each other");
  }
  adopted_[ck] = std::move(value);
  return Status::Ok();
}

Status BranchTxn::TrustClientState(const PkState& seen, Txn* txn) {
  KVFS_ASSIGN_OR_RETURN(const PkState here, replica_->StateOf(txn->pk));
  if (seen <= here) {
    return Status::Ok();
  }
  for (Assert& one : txn->asserts) {
    const bool names_dot = NamesDot(one);
    if (!names_dot && one.kind != Assert::Kind::kPresent) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const auto item, view_.Item(one.ck));
    const Dot dot{one.version.high, one.version.low};
    if (item.has_value() && (!names_dot || versioning::Covers(item->context, dot))) {
      continue;
    }
    // The client has seen a later trunk, but not the writes made in this branch.
    KVFS_ASSIGN_OR_RETURN(const auto own, view_.Own(one.ck));
    const BranchCounts& held = view_.held();
    if (own.has_value() &&
        std::any_of(own->siblings.begin(), own->siblings.end(),
                    [&](const auto& sibling) { return held.contains(sibling.dot.epoch); })) {
      continue;
    }
    if (names_dot) {
      seen_ = versioning::Join(seen_, {dot});
    }
    one.kind = Assert::Kind::kVersion;
    one.version = item.has_value() ? IdOf(*item) : VersionId();
  }
  return Status::Ok();
}

Result<Outcome> BranchTxn::Plan(const pb::SubmitRequest& request) {
  Txn txn = TxnOf(request);
  const size_t skipped = std::min<size_t>(request.skip_when_degraded(), txn.asserts.size());
  txn.asserts.erase(txn.asserts.begin(), txn.asserts.begin() + static_cast<ptrdiff_t>(skipped));
  KVFS_RETURN_IF_ERROR(TrustClientState(FromProto(request.seen()), &txn));
  TxnContext context;
  context.place = PlaceOf(txn.pk);
  context.work_place = FirstPlace(replica_->PartitionOfKey(txn.pk), replica_->partition_bits());
  context.dot = dot_;
  context.time = time_;
  context.epoch.number = UINT64_MAX;  // No real term: the resulting state is discarded.
  context.keep_state = true;
  KVFS_ASSIGN_OR_RETURN(TxnPlan plan, PlanTxn(txn, context, &view_));
  Outcome outcome;
  if (plan.failed_assert.has_value()) {
    outcome.conflict = true;
    outcome.failed_assert = static_cast<uint32_t>(*plan.failed_assert + skipped);
    return outcome;
  }
  outcome.version = plan.version;
  plan.writes.pop_back();  // A branch does not store the state.
  const size_t prefix_bytes = view_.trunk_prefix().size();
  for (const StoreWrite& write : plan.writes) {
    const Bytes ck = write.key.substr(prefix_bytes);
    VersionedValue value;
    if (write.kind == StoreWrite::Kind::kDelete) {
      items_.erase(ck);
      KVFS_ASSIGN_OR_RETURN(const auto present, view_.Item(ck));
      if ((!present.has_value() || IsAbsent(*present)) && seen_.empty()) {
        continue;
      }
      value = Supersede(present.value_or(VersionedValue()), Tombstone(dot_, time_));
    } else {
      KVFS_ASSIGN_OR_RETURN(value, versioning::Decode(write.value));
    }
    // The write supersedes every version that the client has seen. An item that it requires to be
    // absent is the exception: the client has not seen it, even if one transaction wrote both.
    if (std::none_of(txn.asserts.begin(), txn.asserts.end(), [&ck](const Assert& one) {
          return one.kind == Assert::Kind::kAbsent && one.ck == ck;
        })) {
      value.context = versioning::Join(value.context, seen_);
    }
    // Keeps the branch's earlier context, even if the trunk has merged it already.
    KVFS_ASSIGN_OR_RETURN(const auto own, view_.Own(ck));
    if (own.has_value()) {
      value.context = versioning::Join(value.context, own->context);
    }
    items_[ck] = std::move(value);
  }
  return outcome;
}

std::vector<std::pair<Bytes, Bytes>> BranchTxn::Finish(const OpId& op, const Outcome& outcome) {
  for (const auto& [ck, value] : adopted_) {
    const auto [at, is_new] = items_.emplace(ck, value);
    if (!is_new) {  // The planned value supersedes the adopted one.
      at->second.context = versioning::Join(at->second.context, value.context);
    }
  }
  std::vector<std::pair<Bytes, Bytes>> entries;
  for (const auto& [ck, value] : items_) {
    versioning::Encode(value, &entries.emplace_back(ck, Bytes()).second);
  }
  entries.emplace_back(BranchOutcomeCk(op, dot_.epoch), EncodeOutcome(outcome));
  for (const auto& [ck, adopted] : adopted_outcomes_) {
    entries.emplace_back(BranchOutcomeCk(OpOfOutcomeCk(ck), adopted.version.high),
                         EncodeOutcome(adopted));
  }
  BranchCounts held = view_.held();
  held[dot_.epoch] = dot_.counter;
  entries.emplace_back(Bytes(1, kStateCk), EncodeCounts(held));
  return entries;
}

}  // namespace kvfs::replication
