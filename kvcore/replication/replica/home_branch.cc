// The part of Home that does without a majority: doc/replication.md.
#include <algorithm>
#include <set>
#include <utility>

#include "kvcore/model/expiry.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"
#include "kvcore/model/transaction.h"
#include "kvcore/replication/replica/home.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::replication {
namespace {

using versioning::Dot;
using versioning::Sibling;
using versioning::VersionedValue;

// What a transaction may write and be noted: more than any but the merge of a large branch, which
// is not to make a large branch again.
constexpr uint64_t kMaxLatestBytes = 1u << 20;

// What of the pk a branch holds too.
bool IsOfBranch(ByteView ck) { return ck.starts_with(kPkWorkCk) || CheckUserCk(ck).ok(); }

bool NamesDot(const Assert& one) {
  constexpr uint64_t kOfSiblings = uint64_t{1} << 63;  // IdOf: names no dot
  return one.kind == Assert::Kind::kVersion && one.version != VersionId{} &&
         (one.version.low & kOfSiblings) == 0;
}

// Of a key that OutcomeCk made.
OpId OpOf(const Bytes& outcome_ck) {
  return DecodeBranchOutcomeCk(outcome_ck + Bytes(sizeof(uint64_t), '\0')).first;
}

// A merge writes items once more in which others have written before it. That is decided, and the
// trunk alone says what becomes of it: the value is neither to bring it back nor to replace it.
void LeaveOutDecided(const std::set<Dot>& written, VersionedValue* value) {
  std::set<uint64_t> actors;  // of what stays, which the context has to cover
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

// Whether nothing of `erased` is left in the branch's own version, since that has seen all of it.
bool HasReplaced(const VersionedValue& own, const VersionedValue& erased) {
  return std::all_of(erased.siblings.begin(), erased.siblings.end(), [&](const Sibling& gone) {
    return Covers(own.context, gone.dot) &&
           std::none_of(own.siblings.begin(), own.siblings.end(),
                        [&](const Sibling& one) { return one.dot == gone.dot; });
  });
}

// Whether the request asserts a version that a decided transaction has replaced. Versions do not
// come back, so no attempt of it that the trunk has not recorded yet can succeed there.
Result<bool> AssertsReplacedVersion(LocalStore* store, const pb::SubmitRequest& request,
                                    const std::optional<LatestNote>& latest) {
  for (const Assert& one : TxnOf(request).asserts) {
    if (!NamesDot(one) || !latest.has_value() || latest->changes.contains(one.ck)) {
      continue;  // the latest transaction may be undecided
    }
    KVFS_ASSIGN_OR_RETURN(const auto stored,
                          StoreItems(store).Read(PkPrefix(request.pk()) + one.ck));
    if (!stored.has_value()) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const VersionedValue value, versioning::Decode(*stored));
    const Dot dot{one.version.high, one.version.low};
    if (Covers(value.context, dot) && std::ranges::count(value.siblings, dot, &Sibling::dot) == 0) {
      return true;
    }
  }
  return false;
}

Sibling Tombstone(const Dot& dot, versioning::HybridTime time) { return {dot, time, true, {}}; }

}  // namespace

// One transaction of a branch while it is planned.
struct Home::Draft {
  explicit Draft(BranchView its_view) : view(std::move(its_view)) {}

  BranchView view;
  versioning::Context seen;  // by the client, and not known here
  Dot dot;
  versioning::HybridTime time = 0;
  std::map<Bytes, VersionedValue> items;  // what it leaves in the branch, by ck
  Outcome outcome;
  // Of the trunk's latest transaction, to be in the branch too.
  std::map<Bytes, VersionedValue> adopted;
  std::map<Bytes, Outcome> adopted_outcomes;  // by OutcomeCk
};

Result<StoreWrite> Home::NoteLatest(const pb::ApplyRequest& request) {
  const Bytes prefix = PkPrefix(request.pk());
  StoreItems items(store_);
  StoreWrite write;
  write.key = prefix + LatestCk();
  std::optional<Bytes> value;
  if (request.entries_size() == 0) {
    // A stamp: whether a majority has what lies under it is as open as before.
    KVFS_ASSIGN_OR_RETURN(const auto before, items.Read(write.key));
    KVFS_ASSIGN_OR_RETURN(
        value, RenamedLatest(before, FromProto(request.previous()), FromProto(request.next())));
  } else {
    LatestNote latest;
    latest.state = FromProto(request.next());
    uint64_t bytes = 0;
    for (const pb::Entry& entry : request.entries()) {
      bytes += BytesOf(entry);
      if (!entry.erase() && (IsOfBranch(entry.ck()) || IsOutcomeCk(entry.ck()))) {
        latest.changes[entry.ck()].reset();
      } else if (entry.erase() && IsOfBranch(entry.ck())) {
        latest.changes.erase(entry.ck());
        KVFS_ASSIGN_OR_RETURN(const auto stored, items.Read(prefix + entry.ck()));
        if (stored.has_value()) {
          KVFS_ASSIGN_OR_RETURN(VersionedValue erased, versioning::Decode(*stored));
          for (Sibling& sibling : erased.siblings) {
            sibling.value.clear();
          }
          latest.changes[entry.ck()] = std::move(erased);
        }
      }
    }
    if (bytes <= kMaxLatestBytes) {
      value = EncodeLatest(latest);
    }
  }
  write.kind = value.has_value() ? StoreWrite::Kind::kPut : StoreWrite::Kind::kDelete;
  write.value = std::move(value).value_or("");
  return write;
}

Result<std::optional<LatestNote>> Home::LatestOf(ByteView pk) {
  KVFS_ASSIGN_OR_RETURN(const PkState state, LocalState(pk));
  KVFS_ASSIGN_OR_RETURN(const auto stored, StoreItems(store_).Read(PkPrefix(pk) + LatestCk()));
  std::optional<LatestNote> latest;
  if (stored.has_value()) {
    KVFS_ASSIGN_OR_RETURN(latest, DecodeLatest(*stored));
    if (latest->state != state) {
      latest.reset();
    }
  }
  return latest;
}

Status Home::RefuseStrong(ByteView pk) {
  KVFS_ASSIGN_OR_RETURN(const bool strong, store_->Contains(PkPrefix(pk) + kStrongCk));
  return strong ? StrongRefusal() : Status::Ok();
}

Result<bool> Home::HoldsBranch(ByteView pk) {
  return store_->Contains(BranchPrefix(pk) + kStateCk);
}

Result<std::optional<Outcome>> Home::OutcomeInBranch(ByteView pk, const OpId& op,
                                                     std::optional<Outcome>* adopted) {
  const Bytes branch = BranchPrefix(pk);
  const Bytes prefix = branch + OutcomeCk(op);
  KVFS_ASSIGN_OR_RETURN(const BranchView view, BranchView::Of(store_, pk));
  const auto found = store_->Scan(prefix, PrefixEnd(prefix));
  for (; found->Valid(); found->Next()) {
    KVFS_ASSIGN_OR_RETURN(const Outcome outcome, DecodeOutcome(found->value()));
    if (view.held().contains(DecodeBranchOutcomeCk(found->key().substr(branch.size())).second)) {
      return std::optional<Outcome>(outcome);
    }
    if (adopted != nullptr) {
      *adopted = outcome;
    }
  }
  KVFS_RETURN_IF_ERROR(found->status());
  return std::optional<Outcome>();
}

Result<Outcome> Home::OutcomeInTrunk(ByteView pk, const OpId& op, const Outcome& recorded,
                                     bool* in_flight) {
  KVFS_ASSIGN_OR_RETURN(const std::optional<LatestNote> latest, LatestOf(pk));
  if (!latest.has_value()) {
    return Status::Unavailable("cannot tell whether a majority has the operation");
  }
  // What came before the latest is decided: nobody plans a transaction on anything else.
  *in_flight = latest->changes.contains(OutcomeCk(op));
  return recorded;
}

Status Home::Believe(const PkState& seen, Txn* txn, Draft* draft) {
  KVFS_ASSIGN_OR_RETURN(const PkState here, LocalState(txn->pk));
  if (seen <= here) {
    return Status::Ok();
  }
  for (Assert& one : txn->asserts) {
    const bool names_dot = NamesDot(one);
    if (!names_dot && one.kind != Assert::Kind::kPresent) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const auto item, draft->view.Item(one.ck));
    const Dot dot{one.version.high, one.version.low};
    if (item.has_value() && (!names_dot || versioning::Covers(item->context, dot))) {
      continue;
    }
    // He has seen more of the trunk, not what was done here since.
    KVFS_ASSIGN_OR_RETURN(const auto own, draft->view.Own(one.ck));
    const BranchCounts& held = draft->view.held();
    if (own.has_value() &&
        std::any_of(own->siblings.begin(), own->siblings.end(),
                    [&](const auto& sibling) { return held.contains(sibling.dot.epoch); })) {
      continue;
    }
    if (names_dot) {
      draft->seen = versioning::Join(draft->seen, {dot});
    }
    one.kind = Assert::Kind::kVersion;
    one.version = item.has_value() ? IdOf(*item) : VersionId();
  }
  return Status::Ok();
}

Status Home::PlanIn(const pb::SubmitRequest& request, Draft* draft) {
  Txn txn = TxnOf(request);
  const size_t skipped = std::min<size_t>(request.skip_when_degraded(), txn.asserts.size());
  txn.asserts.erase(txn.asserts.begin(), txn.asserts.begin() + static_cast<ptrdiff_t>(skipped));
  KVFS_RETURN_IF_ERROR(Believe(FromProto(request.seen()), &txn, draft));
  TxnContext context;
  context.place = PlaceOf(txn.pk);
  context.work_place = FirstPlace(PartitionAt(txn.pk), options_.partition_bits);
  context.dot = draft->dot;
  context.time = draft->time;
  context.epoch.number = UINT64_MAX;  // of no reign; the state that it leads to is not used
  context.keep_state = true;
  KVFS_ASSIGN_OR_RETURN(TxnPlan plan, PlanTxn(txn, context, &draft->view));
  if (plan.failed_assert.has_value()) {
    draft->outcome.conflict = true;
    draft->outcome.failed_assert = static_cast<uint32_t>(*plan.failed_assert + skipped);
    return Status::Ok();
  }
  draft->outcome.version = plan.version;
  plan.writes.pop_back();  // the state
  const size_t prefix_bytes = draft->view.trunk_prefix().size();
  for (const StoreWrite& write : plan.writes) {
    const Bytes ck = write.key.substr(prefix_bytes);
    VersionedValue value;
    if (write.kind == StoreWrite::Kind::kDelete) {
      draft->items.erase(ck);
      KVFS_ASSIGN_OR_RETURN(const auto present, draft->view.Item(ck));
      if ((!present.has_value() || IsAbsent(*present)) && draft->seen.empty()) {
        continue;
      }
      value = Supersede(present.value_or(VersionedValue()), Tombstone(draft->dot, draft->time));
    } else {
      KVFS_ASSIGN_OR_RETURN(value, versioning::Decode(write.value));
    }
    // Each item is as old as the latest version that the client has seen of any, or older. What he
    // takes for absent he has not seen, though the same transaction may have put it.
    if (std::none_of(txn.asserts.begin(), txn.asserts.end(), [&ck](const Assert& one) {
          return one.kind == Assert::Kind::kAbsent && one.ck == ck;
        })) {
      value.context = versioning::Join(value.context, draft->seen);
    }
    // Of what the branch had there nothing is forgotten, though the trunk may have taken it in.
    KVFS_ASSIGN_OR_RETURN(const auto own, draft->view.Own(ck));
    if (own.has_value()) {
      value.context = versioning::Join(value.context, own->context);
    }
    draft->items[ck] = std::move(value);
  }
  return Status::Ok();
}

Status Home::Adopt(const LatestNote& latest, Draft* draft) {
  StoreItems items(store_);
  std::set<Dot> written;  // by the operations that it records
  for (const auto& [ck, erased] : latest.changes) {
    if (!IsOutcomeCk(ck)) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const auto stored, items.Read(draft->view.trunk_prefix() + ck));
    KVFS_ASSIGN_OR_RETURN(const Outcome recorded, DecodeOutcome(stored.value_or("")));
    if (!recorded.conflict) {
      draft->adopted_outcomes[ck] = recorded;
      written.insert({recorded.version.high, recorded.version.low});
    }
  }
  // Who took something away is known where it was one operation. Where it was a merge of several,
  // these are all in its branch, and the tombstones get a dot that is of no operation: under that
  // of the one to be taken in now they would go where that one turns out to have been done
  // elsewhere.
  std::optional<Dot> eraser;
  if (written.size() == 1) {
    eraser = *written.begin();
  }
  for (const auto& [ck, erased] : latest.changes) {
    if (IsOutcomeCk(ck)) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const auto put, items.Read(draft->view.trunk_prefix() + ck));
    KVFS_ASSIGN_OR_RETURN(const auto own, draft->view.Own(ck));
    if (put.has_value()) {
      KVFS_ASSIGN_OR_RETURN(VersionedValue value, versioning::Decode(*put));
      LeaveOutDecided(written, &value);
      if (!value.siblings.empty()) {
        draft->adopted[ck] = own.has_value() ? versioning::Merge(*own, value) : value;
      }
    } else if (erased.has_value() && !(own.has_value() && HasReplaced(*own, *erased))) {
      if (!eraser.has_value()) {
        eraser = draft->dot;
        ++draft->dot.counter;
      }
      const VersionedValue gone = Supersede(*erased, Tombstone(*eraser, draft->time));
      draft->adopted[ck] = own.has_value() ? versioning::Merge(*own, gone) : gone;
    }
  }
  return Status::Ok();
}

Status Home::WriteIn(const pb::SubmitRequest& request, Draft* draft, TakenIn* taken,
                     Position* position) {
  const Bytes& pk = request.pk();
  const OpId op{request.op().session(), request.op().sequence()};
  std::vector<StoreWrite> writes;
  const auto add = [&](const Bytes& ck, Bytes value) {
    pb::Entry* const entry = taken->push.add_entries();
    entry->set_ck(ck);
    entry->set_value(value);
    writes.push_back(BranchWrite(pk, ck, std::move(value)));
  };
  for (const auto& [ck, value] : draft->adopted) {
    const auto [at, is_new] = draft->items.emplace(ck, value);
    if (!is_new) {  // it was planned on that
      at->second.context = versioning::Join(at->second.context, value.context);
    }
  }
  for (const auto& [ck, value] : draft->items) {
    Bytes encoded;
    versioning::Encode(value, &encoded);
    add(ck, std::move(encoded));
  }
  add(BranchOutcomeCk(op, draft->dot.epoch), EncodeOutcome(draft->outcome));
  for (const auto& [ck, outcome] : draft->adopted_outcomes) {
    add(BranchOutcomeCk(OpOf(ck), outcome.version.high), EncodeOutcome(outcome));
  }
  BranchCounts held = draft->view.held();
  held[draft->dot.epoch] = draft->dot.counter;
  add(Bytes(1, kStateCk), EncodeCounts(held));
  KVFS_RETURN_IF_ERROR(MakeRoom(pk, writes));
  KVFS_ASSIGN_OR_RETURN(*position, Write(PartitionAt(pk), {}, std::move(writes), request.sync()));
  taken->push.set_actor(draft->dot.epoch);
  taken->push.set_count(draft->dot.counter);
  return Status::Ok();
}

Task<Result<Home::TakenIn>> Home::TakeIn(pb::SubmitRequest request, uint64_t actor,
                                         versioning::HybridTime time, Realm realm) {
  const uint32_t partition = PartitionAt(request.pk());
  const OpId op{request.op().session(), request.op().sequence()};
  Status admitted = co_await store_->Admit(static_cast<uint64_t>(request.ByteSizeLong()));
  if (admitted.code() != Code::kNoSpace || !request.may_use_reserve()) {
    KVFS_CO_RETURN_IF_ERROR(admitted);
  }
  TakenIn taken;
  taken.push.set_pk(request.pk());
  taken.push.set_sync(request.sync());
  Position position = 0;
  {
    auto guard = co_await At(partition).mutex.Lock();
    KVFS_CO_RETURN_IF_ERROR(LoadSound(partition).status());
    KVFS_CO_RETURN_IF_ERROR(LocalState(request.pk()).status());
    KVFS_CO_RETURN_IF_ERROR(RefuseStrong(request.pk()));
    if (!realm.is_everything()) {
      KVFS_CO_ASSIGN_OR_RETURN(BranchView present, BranchView::Of(store_, request.pk()));
      KVFS_CO_RETURN_IF_ERROR(CheckChange(&present, TxnOf(request), realm));
    }
    if (request.set_strong() != 0) {
      co_return Status::Unavailable("strong or not: only a majority can say");
    }
    position = store_->LastPosition();
    std::optional<Outcome> adopted;
    KVFS_CO_ASSIGN_OR_RETURN(const auto done, OutcomeInBranch(request.pk(), op, &adopted));
    if (done.has_value()) {
      taken.outcome = *done;
      taken.push.set_actor(done->version.high);  // the others may not have it yet
      taken.push.set_count(done->version.low);
    } else {
      bool in_flight = false;
      const auto stored = store_->Get(OutcomeKey(request.pk(), op));
      if (stored.ok()) {
        KVFS_CO_ASSIGN_OR_RETURN(const Outcome recorded, DecodeOutcome(*stored));
        KVFS_CO_ASSIGN_OR_RETURN(taken.outcome,
                                 OutcomeInTrunk(request.pk(), op, recorded, &in_flight));
        taken.is_decided = !in_flight;
        // A refusal that a majority may lack changes no item. The replica goes on as if it had not
        // received it, which the merge has to cope with anyway (rule 19).
        in_flight = in_flight && !taken.outcome.conflict;
      } else if (stored.status().code() != Code::kNotFound) {
        co_return stored.status();
      }
      if (!taken.is_decided) {
        StoreItems items(store_);
        KVFS_CO_ASSIGN_OR_RETURN(const uint64_t expired_below,
                                 ExpiredBelow(&items, request.pk(), op.session));
        KVFS_CO_ASSIGN_OR_RETURN(BranchView view, BranchView::Of(store_, request.pk()));
        Draft draft(std::move(view));
        OwnBranch& own = At(partition).branches[request.pk()];
        if (CountOf(draft.view.held(), own.actor) == 0) {
          own.actor = actor;
        }
        draft.dot = {own.actor, CountOf(draft.view.held(), own.actor) + 1};
        draft.time = time;
        // A majority may never have the latest: what is built on it here goes with it.
        KVFS_CO_ASSIGN_OR_RETURN(const PkState state, LocalState(request.pk()));
        if (own.adopted != state) {
          KVFS_CO_ASSIGN_OR_RETURN(const auto latest, LatestOf(request.pk()));
          KVFS_CO_RETURN_IF_ERROR(Adopt(latest.value_or(LatestNote()), &draft));
        }
        if (in_flight) {
          draft.outcome = taken.outcome;
        } else if (adopted.has_value()) {
          // What it writes came with the branch of another home. Done again it would replace
          // itself, and the merge take that for a removal.
          draft.outcome = *adopted;
        } else if (op.sequence < expired_below) {
          draft.outcome.conflict = true;
        } else {
          KVFS_CO_RETURN_IF_ERROR(PlanIn(request, &draft));
        }
        if (draft.outcome.conflict && request.attempt() > 1) {
          KVFS_CO_ASSIGN_OR_RETURN(const auto latest, LatestOf(request.pk()));
          KVFS_CO_ASSIGN_OR_RETURN(const bool is_final,
                                   AssertsReplacedVersion(store_, request, latest));
          if (!is_final) {
            co_return Status(Code::kOutcomeUnknown,
                             "refused without a majority, but an earlier attempt may happen");
          }
        }
        taken.outcome = draft.outcome;
        if (draft.outcome.conflict) {
          taken.is_decided = true;  // it leaves nothing
        } else {
          KVFS_CO_RETURN_IF_ERROR(WriteIn(request, &draft, &taken, &position));
          own.adopted = state;
        }
      }
    }
  }
  Status safe = co_await Acknowledge(partition, position, request.sync());
  KVFS_CO_RETURN_IF_ERROR(safe);
  co_return taken;
}

Status Home::ReadCk(BranchView* view, const Bytes& pk, const Bytes& ck, pb::ReadReply* reply) {
  std::optional<Bytes> value;
  if (IsOutcomeCk(ck)) {
    const OpId op = OpOf(ck);
    KVFS_ASSIGN_OR_RETURN(const auto in_branch, OutcomeInBranch(pk, op));
    const auto stored = store_->Get(view->trunk_prefix() + ck);
    if (in_branch.has_value()) {
      value = EncodeOutcome(*in_branch);
    } else if (stored.ok()) {
      KVFS_ASSIGN_OR_RETURN(const Outcome recorded, DecodeOutcome(*stored));
      bool in_flight = false;
      const auto decided = OutcomeInTrunk(pk, op, recorded, &in_flight);
      if (decided.ok() && !in_flight) {  // else it is open, as far as can be told here
        value = *stored;
      }
    } else if (stored.status().code() != Code::kNotFound) {
      return stored.status();
    }
  } else {
    KVFS_ASSIGN_OR_RETURN(value, view->Read(view->trunk_prefix() + ck));
  }
  if (value.has_value()) {
    pb::Entry* const entry = reply->add_entries();
    entry->set_ck(ck);
    entry->set_value(std::move(*value));
  }
  return Status::Ok();
}

Task<Result<pb::ReadReply>> Home::ReadView(pb::ReadRequest request, Realm realm) {
  pb::ReadReply reply;
  const uint32_t partition = PartitionAt(request.pk());
  Position position = 0;
  {
    auto guard = co_await At(partition).mutex.Lock();
    KVFS_CO_RETURN_IF_ERROR(LoadSound(partition).status());
    KVFS_CO_RETURN_IF_ERROR(RefuseStrong(request.pk()));
    KVFS_CO_ASSIGN_OR_RETURN(const PkState state, LocalState(request.pk()));
    *reply.mutable_state() = ToProto(state);
    reply.set_ok(true);
    reply.set_degraded(true);
    KVFS_CO_ASSIGN_OR_RETURN(BranchView view, BranchView::Of(store_, request.pk()));
    if (!realm.is_everything()) {
      KVFS_CO_RETURN_IF_ERROR(CheckRead(&view, request, realm));
    }
    reply.set_branch(!view.held().empty());
    for (const Bytes& ck : request.cks()) {
      KVFS_CO_RETURN_IF_ERROR(ReadCk(&view, request.pk(), ck, &reply));
    }
    for (const pb::Range& range : request.ranges()) {
      KVFS_CO_RETURN_IF_ERROR(view.ReadRange(range, options_.page_bytes, reply.add_pages()));
    }
    position = store_->LastPosition();
  }
  Status safe = co_await Acknowledge(partition, position, false);
  KVFS_CO_RETURN_IF_ERROR(safe);
  co_return reply;
}

}  // namespace kvfs::replication
