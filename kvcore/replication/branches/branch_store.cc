#include "kvcore/replication/branches/branch_store.h"

#include <algorithm>
#include <utility>

#include "kvcore/model/expiry.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"
#include "kvcore/replication/branches/branch_fetch.h"
#include "kvcore/replication/branches/branch_log.h"
#include "kvcore/replication/branches/branch_txn.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::replication {

BranchStore::BranchStore(const Options& options, ReplicaStore* replica, Peers* peers)
    : options_(options),
      replica_(replica),
      store_(replica->local()),
      peers_(peers),
      infos_(replica->partition_count()) {}

Task<Result<BranchStore::Accepted>> BranchStore::Accept(pb::SubmitRequest request, uint64_t actor,
                                                        versioning::HybridTime time, Realm realm) {
  const uint32_t partition = replica_->PartitionOfKey(request.pk());
  Status admitted = co_await store_->Admit(static_cast<uint64_t>(request.ByteSizeLong()));
  if (admitted.code() != Code::kNoSpace || !request.may_use_reserve()) {
    KVFS_CO_RETURN_IF_ERROR(admitted);
  }
  Accepted accepted;
  Position position = 0;
  {
    auto guard = co_await replica_->Lock(partition);
    KVFS_CO_RETURN_IF_ERROR(replica_->CheckHasData(partition));
    KVFS_CO_RETURN_IF_ERROR(replica_->StateOf(request.pk()).status());
    KVFS_CO_RETURN_IF_ERROR(RefuseStrong(request.pk()));
    if (!realm.is_everything()) {
      KVFS_CO_ASSIGN_OR_RETURN(BranchView present, BranchView::Of(store_, request.pk()));
      KVFS_CO_RETURN_IF_ERROR(CheckChange(&present, TxnOf(request), realm));
      for (const pb::DecidedWrite& write : request.replay()) {
        KVFS_CO_RETURN_IF_ERROR(CheckChange(&present, TxnOf(write.txn()), realm));
      }
    }
    if (request.set_strong() != 0) {
      co_return Status::Unavailable("changing whether a directory is strong requires a quorum");
    }
    position = store_->LastPosition();
    KVFS_CO_ASSIGN_OR_RETURN(accepted, AcceptLocked(request, actor, time, &position));
  }
  Status safe = co_await replica_->AwaitSafeToReply(partition, position, request.sync());
  KVFS_CO_RETURN_IF_ERROR(safe);
  co_return accepted;
}

Result<BranchStore::Accepted> BranchStore::AcceptLocked(const pb::SubmitRequest& request,
                                                        uint64_t actor, versioning::HybridTime time,
                                                        Position* position) {
  const Bytes& pk = request.pk();
  const OpId op{request.op().session(), request.op().sequence()};
  Accepted accepted;
  accepted.push.set_pk(pk);
  accepted.push.set_sync(request.sync());

  // A retry gets the outcome of the earlier attempt.
  std::optional<Outcome> adopted;
  KVFS_ASSIGN_OR_RETURN(const auto done, OutcomeInBranch(pk, op, &adopted));
  if (done.has_value()) {
    accepted.outcome = *done;
    accepted.push.set_actor(done->version.high);  // The other replicas may still lack it.
    accepted.push.set_count(done->version.low);
    return accepted;
  }
  StoreItems items(store_);
  KVFS_ASSIGN_OR_RETURN(const auto recorded, items.Read(OutcomeKey(pk, op)));
  if (recorded.has_value()) {
    KVFS_ASSIGN_OR_RETURN(accepted.outcome, DecodeOutcome(*recorded));
    KVFS_ASSIGN_OR_RETURN(const bool in_flight, IsInFlight(pk, op));
    if (!in_flight) {
      accepted.is_decided = true;
      return accepted;
    }
    // An undecided refusal changed no item, so it is ignored as if it had never arrived (rule 19).
    if (!accepted.outcome.conflict) {
      adopted = accepted.outcome;
    }
  }

  KVFS_ASSIGN_OR_RETURN(const uint64_t expired_below, ExpiredBelow(&items, pk, op.session));
  KVFS_ASSIGN_OR_RETURN(BranchView view, BranchView::Of(store_, pk));
  BranchInfo& info = InfoOf(pk);
  if (CountOf(view.held(), info.actor) == 0) {
    info.actor = actor;
  }
  const versioning::Dot dot{info.actor, CountOf(view.held(), info.actor) + 1};
  BranchTxn txn(replica_, std::move(view), dot, time);
  KVFS_ASSIGN_OR_RETURN(const PkState state, replica_->StateOf(pk));
  if (info.adopted != state) {
    KVFS_ASSIGN_OR_RETURN(const auto latest, LatestOf(pk));
    KVFS_RETURN_IF_ERROR(txn.Adopt(latest.value_or(LatestNote())));
  }
  const bool is_state_decided = std::ranges::any_of(
      request.replay(), [&](const auto& write) { return FromProto(write.state()) == state; });
  for (const pb::DecidedWrite& write : request.replay()) {
    const OpId earlier{write.txn().op().session(), write.txn().op().sequence()};
    std::optional<Outcome> copied;
    KVFS_ASSIGN_OR_RETURN(const auto ran_here, OutcomeInBranch(pk, earlier, &copied));
    if (!ran_here.has_value() && !copied.has_value()) {
      KVFS_ASSIGN_OR_RETURN(const auto latest, LatestOf(pk));
      KVFS_RETURN_IF_ERROR(txn.Replay(write, state, is_state_decided ? LatestNote() : latest));
    }
  }
  if (adopted.has_value()) {
    // Its writes were adopted, here or by another replica. A second run would supersede them, and
    // the merge would take that for a removal (rule 20).
    accepted.outcome = *adopted;
  } else if (op.sequence < expired_below) {
    accepted.outcome = Outcome();
    accepted.outcome.conflict = true;
  } else {
    KVFS_ASSIGN_OR_RETURN(accepted.outcome, txn.Plan(request));
  }

  if (accepted.outcome.conflict) {
    if (request.attempt() > 1) {
      KVFS_ASSIGN_OR_RETURN(const auto latest, LatestOf(pk));
      KVFS_ASSIGN_OR_RETURN(const bool is_final, RequiresReplacedVersion(store_, request, latest));
      if (!is_final) {
        return Status(Code::kOutcomeUnknown,
                      "refused without a quorum, but an earlier attempt may still take effect");
      }
    }
    accepted.is_decided = true;
    return accepted;
  }

  std::vector<StoreWrite> writes;
  for (auto& [ck, value] : txn.Finish(op, accepted.outcome)) {
    pb::Entry* const entry = accepted.push.add_entries();
    entry->set_ck(ck);
    entry->set_value(value);
    writes.push_back(BranchWrite(pk, ck, std::move(value)));
  }
  KVFS_ASSIGN_OR_RETURN(*position, Write(pk, std::move(writes), request.sync()));
  accepted.push.set_actor(txn.dot().epoch);
  accepted.push.set_count(txn.dot().counter);
  info.adopted = state;
  return accepted;
}

Task<Result<pb::ReadReply>> BranchStore::Read(pb::ReadRequest request, Realm realm) {
  pb::ReadReply reply;
  const uint32_t partition = replica_->PartitionOfKey(request.pk());
  Position position = 0;
  {
    auto guard = co_await replica_->Lock(partition);
    KVFS_CO_RETURN_IF_ERROR(replica_->CheckHasData(partition));
    KVFS_CO_RETURN_IF_ERROR(RefuseStrong(request.pk()));
    KVFS_CO_ASSIGN_OR_RETURN(const PkState state, replica_->StateOf(request.pk()));
    *reply.mutable_state() = ToProto(state);
    reply.set_ok(true);
    reply.set_degraded(true);
    KVFS_CO_ASSIGN_OR_RETURN(BranchView view, BranchView::Of(store_, request.pk()));
    if (!realm.is_everything()) {
      KVFS_CO_RETURN_IF_ERROR(CheckRead(&view, request, realm));
    }
    reply.set_branch(!view.held().empty());
    for (const Bytes& ck : request.cks()) {
      KVFS_CO_RETURN_IF_ERROR(ReadEntry(&view, request.pk(), ck, &reply));
    }
    for (const pb::Range& range : request.ranges()) {
      KVFS_CO_RETURN_IF_ERROR(view.ReadRange(range, options_.page_bytes, reply.add_pages()));
    }
    position = store_->LastPosition();
  }
  Status safe = co_await replica_->AwaitSafeToReply(partition, position, request.to_reclaim());
  KVFS_CO_RETURN_IF_ERROR(safe);
  co_return reply;
}

Status BranchStore::ReadEntry(BranchView* view, const Bytes& pk, const Bytes& ck,
                              pb::ReadReply* reply) {
  std::optional<Bytes> value;
  if (IsOutcomeCk(ck)) {
    const OpId op = OpOfOutcomeCk(ck);
    KVFS_ASSIGN_OR_RETURN(const auto in_branch, OutcomeInBranch(pk, op));
    const auto stored = store_->Get(view->trunk_prefix() + ck);
    if (in_branch.has_value()) {
      value = EncodeOutcome(*in_branch);
    } else if (stored.ok()) {
      KVFS_RETURN_IF_ERROR(DecodeOutcome(*stored).status());
      const auto in_flight = IsInFlight(pk, op);
      if (in_flight.ok() && !*in_flight) {  // An outcome that may be undecided is not reported.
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

Task<Result<pb::BranchReply>> BranchStore::ApplyPush(pb::BranchPushRequest request) {
  const uint32_t partition = replica_->PartitionOfKey(request.pk());
  Status admitted = co_await store_->Admit(static_cast<uint64_t>(request.ByteSizeLong()));
  if (admitted.code() != Code::kNoSpace) {  // A full disk cannot refuse an accepted write.
    KVFS_CO_RETURN_IF_ERROR(admitted);
  }
  pb::BranchReply reply;
  Position position = 0;
  {
    auto guard = co_await replica_->Lock(partition);
    KVFS_CO_RETURN_IF_ERROR(replica_->LoadPromise(partition).status());
    KVFS_CO_ASSIGN_OR_RETURN(const BranchView view, BranchView::Of(store_, request.pk()));
    const uint64_t count = CountOf(view.held(), request.actor());
    position = store_->LastPosition();
    reply.set_held(count >= request.count());
    if (!reply.held() && count + 1 == request.count() && request.entries_size() > 0) {
      Branch one;
      BranchCounts at_sender;
      for (const pb::Entry& entry : request.entries()) {
        if (entry.ck() == ByteView(&kStateCk, 1)) {
          KVFS_CO_ASSIGN_OR_RETURN(at_sender, DecodeCounts(entry.value()));
        } else {
          KVFS_CO_RETURN_IF_ERROR(AddToBranch(entry.ck(), entry.value(), &one));
        }
      }
      one.held[request.actor()] = request.count();
      BranchCounts then = view.held();
      JoinInto(&then, one.held);
      if (CoversAll(then, at_sender)) {  // Otherwise it may supersede writes missing here.
        KVFS_CO_ASSIGN_OR_RETURN(position, Join(request.pk(), one, request.sync()));
        reply.set_held(true);
      }
    }
  }
  Status safe = co_await replica_->AwaitSafeToReply(partition, position, request.sync());
  KVFS_CO_RETURN_IF_ERROR(safe);
  co_return reply;
}

Task<Result<pb::BranchReply>> BranchStore::Pull(Bytes pk, env::NodeId source, bool sync) {
  const uint32_t partition = replica_->PartitionOfKey(pk);
  BranchFetch fetch{pk, source, {}, options_.slice_bytes, options_.page_timeout_micros};
  Position position = store_->LastPosition();
  for (bool has_more = true; has_more;) {
    KVFS_CO_ASSIGN_OR_RETURN(const BranchView own, BranchView::Of(store_, pk));
    JoinInto(&fetch.have, own.held());
    const auto fetched = co_await FetchBranch(peers_, fetch);
    if (fetched.status().code() == Code::kNotFound) {
      break;
    }
    KVFS_CO_RETURN_IF_ERROR(fetched.status());
    const Status admitted = co_await AdmitEvenIfFull(store_, options_.slice_bytes);
    KVFS_CO_RETURN_IF_ERROR(admitted);
    auto guard = co_await replica_->Lock(partition);
    KVFS_CO_RETURN_IF_ERROR(replica_->LoadPromise(partition).status());
    KVFS_CO_ASSIGN_OR_RETURN(const BranchView now, BranchView::Of(store_, pk));
    if (!CoversAll(now.held(), fetch.have)) {  // A slice is valid only on top of the earlier ones.
      co_return Status::Unavailable("the branch was merged while it was being copied");
    }
    KVFS_CO_ASSIGN_OR_RETURN(position, Join(pk, fetched->branch, sync));
    has_more = fetched->has_more;
  }
  Status safe = co_await replica_->AwaitSafeToReply(partition, position, sync);
  KVFS_CO_RETURN_IF_ERROR(safe);
  pb::BranchReply reply;
  reply.set_held(true);
  co_return reply;
}

Task<Result<pb::BranchPageReply>> BranchStore::ServePage(pb::BranchPageRequest request) {
  pb::BranchPageReply reply;
  const uint32_t partition = replica_->PartitionOfKey(request.pk());
  Position position = 0;
  {
    auto guard = co_await replica_->Lock(partition);
    KVFS_CO_RETURN_IF_ERROR(replica_->LoadPromise(partition).status());
    KVFS_CO_ASSIGN_OR_RETURN(const BranchView view, BranchView::Of(store_, request.pk()));
    const BranchLog log(store_, request.pk());
    KVFS_CO_ASSIGN_OR_RETURN(const bool has_log, log.Exists());
    if (has_log && request.accepts_slice() && request.after().empty()) {
      KVFS_CO_RETURN_IF_ERROR(log.ReadPage(request, view.held(), options_.page_bytes, &reply));
    } else {
      ToProto(view.held(), reply.mutable_held());
      reply.set_valid(request.cursor().empty() &&
                      (request.after().empty() || view.held() == FromProto(request.held())));
      if (!reply.valid() || view.held().empty()) {
        co_return reply;
      }
      bool more = false;
      KVFS_CO_RETURN_IF_ERROR(ReadAll(store_, BranchPrefix(request.pk()), request.after(),
                                      options_.page_bytes, reply.mutable_entries(), &more));
      reply.set_more(more);
    }
    position = store_->LastPosition();
  }
  Status safe = co_await replica_->AwaitSafeToReply(partition, position, false);
  KVFS_CO_RETURN_IF_ERROR(safe);
  co_return reply;
}

Result<bool> BranchStore::Contains(ByteView pk) const {
  return store_->Contains(BranchPrefix(pk) + kStateCk);
}

Result<uint64_t> BranchStore::SliceBytes(const Bytes& pk) const {
  BranchInfo info;
  KVFS_RETURN_IF_ERROR(Measure(pk, &info));
  return info.has_log ? options_.slice_bytes : info.bytes;
}

Result<std::vector<Bytes>> BranchStore::List(ByteView after, size_t limit) const {
  std::vector<Bytes> pks;
  auto [at, end] = BranchRange();
  if (!after.empty()) {
    at = PrefixEnd(BranchPrefix(after));
  }
  while (pks.size() < limit) {
    const auto entries = store_->Scan(at, end);
    KVFS_RETURN_IF_ERROR(entries->status());
    if (!entries->Valid()) {
      break;
    }
    KVFS_ASSIGN_OR_RETURN(const ParsedKey parsed, ParseKey(entries->key(), false));
    pks.emplace_back(parsed.pk);
    at = PrefixEnd(BranchPrefix(parsed.pk));
  }
  return pks;
}

Task<Result<bool>> BranchStore::DropMerged(Bytes pk, PkState merged_in, bool is_replica) {
  const uint32_t partition = replica_->PartitionOfKey(pk);
  while (true) {
    {
      auto guard = co_await replica_->Lock(partition);
      KVFS_CO_RETURN_IF_ERROR(replica_->LoadPromiseIfServing(partition).status());
      KVFS_CO_ASSIGN_OR_RETURN(const PkState state, replica_->StateOf(pk));
      StoreItems items(store_);
      KVFS_CO_ASSIGN_OR_RETURN(const BranchCounts merged, MergedOf(&items, pk));
      KVFS_CO_ASSIGN_OR_RETURN(const BranchView view, BranchView::Of(store_, pk));
      if (is_replica && (state < merged_in || !CoversAll(merged, view.held()))) {
        co_return false;
      }
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_gone, DropSome(pk));
      if (is_gone) {
        co_return true;
      }
    }
    const Status admitted = co_await AdmitEvenIfFull(store_, options_.slice_bytes);
    KVFS_CO_RETURN_IF_ERROR(admitted);
  }
}

// The note goes last, because a branch without one would never be looked at again.
Result<bool> BranchStore::DropSome(const Bytes& pk) {
  const uint32_t partition = replica_->PartitionOfKey(pk);
  const Bytes note = BranchPrefix(pk) + kStateCk;
  const BranchLog log(store_, pk);
  KVFS_ASSIGN_OR_RETURN(const bool has_log, log.Exists());
  std::vector<StoreWrite> writes;
  uint64_t bytes = 0;
  const auto is_full = [&] { return has_log && bytes >= options_.slice_bytes; };
  for (const Bytes& prefix : {BranchPrefix(pk), log.prefix()}) {
    const auto entries = store_->Scan(prefix, PrefixEnd(prefix));
    for (; entries->Valid() && !is_full(); entries->Next()) {
      if (entries->key() != note) {
        writes.push_back(WriteOf(Bytes(entries->key()), std::nullopt));
        bytes += entries->key().size();
      }
    }
    KVFS_RETURN_IF_ERROR(entries->status());
  }
  const bool is_last = !is_full();
  KVFS_ASSIGN_OR_RETURN(const bool has_note, store_->Contains(note));
  if (is_last && has_note) {
    writes.push_back(WriteOf(note, std::nullopt));
  }
  if (!writes.empty()) {
    KVFS_RETURN_IF_ERROR(replica_->Write(partition, {}, std::move(writes), false).status());
  }
  infos_[partition].erase(pk);
  return is_last;
}

Result<Position> BranchStore::Join(const Bytes& pk, const Branch& other, bool sync) {
  std::vector<StoreWrite> writes;
  StoreItems items(store_);
  const Bytes prefix = BranchPrefix(pk);
  for (const auto& [ck, value] : other.items) {
    KVFS_ASSIGN_OR_RETURN(const auto stored, items.Read(prefix + ck));
    versioning::VersionedValue joined = value;
    if (stored.has_value()) {
      KVFS_ASSIGN_OR_RETURN(const versioning::VersionedValue own, versioning::Decode(*stored));
      joined = versioning::Merge(own, value);
      if (joined == own) {
        continue;
      }
    }
    Bytes encoded;
    versioning::Encode(joined, &encoded);
    writes.push_back(BranchWrite(pk, ck, std::move(encoded)));
  }
  for (const auto& [ck, outcome] : other.outcomes) {
    writes.push_back(BranchWrite(pk, ck, EncodeOutcome(outcome)));
  }
  KVFS_ASSIGN_OR_RETURN(const auto counts, items.Read(prefix + kStateCk));
  BranchCounts held;
  if (counts.has_value()) {
    KVFS_ASSIGN_OR_RETURN(held, DecodeCounts(*counts));
  }
  JoinInto(&held, other.held);
  writes.push_back(BranchWrite(pk, ByteView(&kStateCk, 1), EncodeCounts(held)));
  return Write(pk, std::move(writes), sync);
}

Status BranchStore::Measure(const Bytes& pk, BranchInfo* info) const {
  KVFS_ASSIGN_OR_RETURN(info->has_log, BranchLog(store_, pk).Exists());
  const Bytes prefix = BranchPrefix(pk);
  const auto entries = store_->Scan(prefix, PrefixEnd(prefix));
  for (; entries->Valid() && !info->has_log; entries->Next()) {
    info->bytes += BytesOf(entries->key(), entries->value());
  }
  return entries->status();
}

Result<Position> BranchStore::Write(const Bytes& pk, std::vector<StoreWrite> writes, bool sync) {
  BranchInfo& info = InfoOf(pk);
  if (info.bytes == 0) {
    KVFS_RETURN_IF_ERROR(Measure(pk, &info));
  }
  for (const StoreWrite& write : writes) {
    info.bytes += BytesOf(write.key, write.value);
  }
  if (info.has_log || info.bytes > options_.slice_bytes) {
    const BranchLog log(store_, pk);
    KVFS_ASSIGN_OR_RETURN(std::vector<StoreWrite> batch, log.Append(writes));
    if (!info.has_log) {
      KVFS_ASSIGN_OR_RETURN(std::vector<StoreWrite> first, log.Start());
      std::ranges::move(first, std::back_inserter(writes));
      info.bytes = 0;  // The next write finds out whether this one has succeeded.
    }
    std::ranges::move(batch, std::back_inserter(writes));
  }
  return replica_->Write(replica_->PartitionOfKey(pk), {}, std::move(writes), sync);
}

Status BranchStore::RefuseStrong(ByteView pk) {
  KVFS_ASSIGN_OR_RETURN(const bool strong, store_->Contains(PkPrefix(pk) + kStrongCk));
  return strong ? StrongRefusal() : Status::Ok();
}

Result<std::optional<LatestNote>> BranchStore::LatestOf(ByteView pk) {
  KVFS_ASSIGN_OR_RETURN(const PkState state, replica_->StateOf(pk));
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

Result<std::optional<Outcome>> BranchStore::OutcomeInBranch(ByteView pk, const OpId& op,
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

Result<bool> BranchStore::IsInFlight(ByteView pk, const OpId& op) {
  KVFS_ASSIGN_OR_RETURN(const std::optional<LatestNote> latest, LatestOf(pk));
  if (!latest.has_value()) {
    return Status::Unavailable(
        "cannot tell whether a majority of the replicas has applied the operation");
  }
  // All earlier transactions are decided, because a primary plans only on a decided state.
  return latest->changes.contains(OutcomeCk(op));
}

}  // namespace kvfs::replication
