#include "kvcore/journal/log/journal.h"

#include <algorithm>
#include <cassert>
#include <span>

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/journal/log/record_plan.h"
#include "kvcore/model/chunk_stage.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"

namespace kvfs::journal {
namespace {

using replication::ChunkChange;
using replication::PkState;
using replication::WriteOf;

// Synced commits up to this size keep their chunks in the log, so that one sync covers all.
constexpr uint64_t kInlineSyncBytes = 64U << 10;

// Calls `take` with the actor and the two numbers of each row.
Status ReadActorTable(replication::LocalStore* store, Table table,
                      const std::function<void(uint64_t, uint64_t, uint64_t)>& take) {
  const Bytes prefix = TablePrefix(table);
  const auto rows = store->Scan(prefix, replication::PrefixEnd(prefix));
  for (; rows->Valid(); rows->Next()) {
    KVFS_ASSIGN_OR_RETURN(const uint64_t actor, LastNumberOf(rows->key()));
    KVFS_ASSIGN_OR_RETURN(const auto numbers, DecodePair(rows->value()));
    take(actor, numbers.first, numbers.second);
  }
  return rows->status();
}

void ShareOldActors(Journal::Extent* extent) {
  constexpr size_t kMaxUnshared = 8;
  Frontier deleted = Meet(extent->floor, extent->pruned);
  if (deleted.unshared_size() > kMaxUnshared) {
    deleted.Compact();
    for (Frontier* const frontier : {&extent->applied, &extent->pruned, &extent->floor}) {
      frontier->ShareBaseOf(deleted);
    }
  }
}

uint64_t SizeOf(const replication::Commit& commit) {
  constexpr uint64_t kPerEntry = 100;
  uint64_t bytes = kPerEntry * (1 + commit.chunks.size() + commit.drops.size());
  for (const replication::ChunkPut& put : commit.chunks) {
    bytes += put.data.value_or(ByteView()).size();
  }
  for (const replication::Txn& txn : commit.txns) {
    for (const replication::Write& write : txn.writes) {
      bytes += 2 * (kPerEntry + write.value.size());  // in the record and as a pending item
    }
  }
  return bytes;
}

void FillReference(const replication::ChunkId& id, const replication::ChunkRef& ref,
                   pb::Reference* reference) {
  reference->set_id(Bytes(AsBytes(id)));
  *reference->mutable_ref() = replication::ToProto(ref);
}

}  // namespace

Journal::Journal(uint64_t actor, const Parts& parts)
    : actor_(actor),
      parts_(parts),
      store_(parts.replica->local()),
      views_(parts.replica),
      write_lock_(parts.scheduler) {
  if (parts.rules != nullptr) {
    tree_.emplace(store_, parts.rules);
  }
}

Status Journal::Load() {
  KVFS_ASSIGN_OR_RETURN(const auto state,
                        replication::StoreItems(store_).Read(TablePrefix(Table::kState)));
  is_enabled_ = state.has_value();
  is_complete_ = state == kCompleteState;
  if (!is_enabled_) {
    return Status::Ok();
  }
  KVFS_ASSIGN_OR_RETURN(is_derived_, store_->Contains(TablePrefix(Table::kBaseState)));
  if (is_derived_ && !has_rules()) {
    return Status::InvalidArgument(
        "the store's tree is derived, and this node has no rules for it");
  }
  KVFS_RETURN_IF_ERROR(is_derived_ ? LoadStrongKeys() : Status::Ok());
  KVFS_RETURN_IF_ERROR(
      ReadActorTable(store_, Table::kHead, [&](uint64_t actor, uint64_t counter, uint64_t order) {
        Raise(&extent_.applied, actor, counter);
        extent_.order = std::max(extent_.order, order);
      }));
  KVFS_RETURN_IF_ERROR(
      ReadActorTable(store_, Table::kPruned, [&](uint64_t actor, uint64_t pruned, uint64_t floor) {
        Raise(&extent_.pruned, actor, pruned);
        Raise(&extent_.floor, actor, floor);
      }));
  KVFS_ASSIGN_OR_RETURN(const auto copied,
                        replication::StoreItems(store_).Read(TablePrefix(Table::kTreeCopy)));
  KVFS_ASSIGN_OR_RETURN(copied_, replication::DecodeCounts(copied.value_or(Bytes())));
  has_tree_ = !copied.has_value() || !copied->empty();
  is_tree_current_ = has_tree_ && CoversAll(extent_.applied, copied_);
  ShareOldActors(&extent_);
  unbacked_ = Ahead(extent_.applied, extent_.pruned);
  // What the assertions below rely on is an error when it comes from the disk.
  return CoversAll(extent_.applied, extent_.pruned) && CoversAll(extent_.applied, extent_.floor)
             ? Status::Ok()
             : Status::Corruption(
                   "the journal has pruned records that it never had; join again with an empty "
                   "data directory");
}

Task<Status> Journal::Enable() {
  const auto guard = co_await write_lock_.Lock();
  if (is_enabled_) {
    co_return Status::Ok();
  }
  Writes writes(1, WriteOf(TablePrefix(Table::kState), kIncompleteState));
  KVFS_CO_ASSIGN_OR_RETURN(const auto position,
                           store_->Apply(std::move(writes), {.will_sync = true}));
  const Status synced = co_await store_->Sync(position);
  is_enabled_ = synced.ok();
  co_return synced;
}

Journal::Extent Journal::extent() const {
  const std::lock_guard lock(mutex_);
  return extent_;
}

uint64_t Journal::own_bytes() const {
  const std::lock_guard lock(mutex_);
  return extent_.own_bytes;
}

uint64_t Journal::own_records() const {
  const std::lock_guard lock(mutex_);
  return CountOf(extent_.applied, actor_);
}

bool Journal::HasApplied(const Frontier& records) const {
  const std::lock_guard lock(mutex_);
  return CoversAll(extent_.applied, records);
}

Frontier Journal::unbacked() const {
  const std::lock_guard lock(mutex_);
  return unbacked_;
}

// ---- Adding records ----

Task<Journal::Guards> Journal::LockPartitions(std::vector<uint32_t> partitions) {
  std::ranges::sort(partitions);
  partitions.erase(std::unique(partitions.begin(), partitions.end()), partitions.end());
  Guards guards;
  guards.reserve(partitions.size());
  for (const uint32_t partition : partitions) {
    auto guard = co_await parts_.replica->Lock(partition);
    guards.push_back(std::move(guard));
  }
  co_return guards;
}

Task<replication::CommitResult> Journal::Append(const replication::Commit* commit,
                                                MissingChunks missing, Author author) {
  replication::CommitResult result;
  const uint64_t bytes = SizeOf(*commit);
  result.status = co_await store_->Admit(bytes);
  if (result.status.code() == Code::kNoSpace && commit->may_use_reserve) {
    result.status = Status::Ok();
  }
  std::vector<ChunkChange> chunks = replication::GroupByChunk(commit->chunks, {});
  if (result.status.ok() && !chunks.empty() && !(commit->sync && bytes <= kInlineSyncBytes)) {
    result.status = co_await replication::StageChunks(store_, parts_.scheduler, &chunks);
  }
  if (result.status.ok()) {
    const auto write_guard = co_await write_lock_.Lock();
    std::vector<uint32_t> partitions;
    partitions.reserve(commit->txns.size());
    for (const replication::Txn& txn :
         is_derived_ ? std::span<const replication::Txn>() : commit->txns) {
      partitions.push_back(parts_.replica->PartitionOfKey(txn.pk));
    }
    const Guards key_guards = co_await LockPartitions(partitions);
    const Guards chunk_guards = co_await parts_.chunks->Lock(&chunks);
    if (missing == MissingChunks::kSkip) {
      result.status = SkipAbsent(store_, &chunks);
    }
    if (result.status.ok()) {
      result.status = is_derived_ ? AppendToTree(*commit, author, &chunks, &result)
                                  : AppendLocked(*commit, partitions, &chunks, &result);
    }
    if (result.status.ok() && missing == MissingChunks::kSkip) {
      const std::lock_guard lock(mutex_);
      Raise(&unbacked_, actor_, CountOf(extent_.applied, actor_));
    }
  }
  replication::UnstageUnused(store_, result.status.ok(), chunks);
  co_return result;
}

Status Journal::AppendLocked(const replication::Commit& commit,
                             const std::vector<uint32_t>& partitions,
                             std::vector<ChunkChange>* chunks, replication::CommitResult* result) {
  struct Planned {
    PlannedTxn txn;
    std::shared_ptr<const KeyView> view;
    uint32_t partition = 0;
  };
  std::map<ByteView, Planned> planned;  // by pk
  for (size_t i = 0; i < commit.txns.size(); ++i) {
    const replication::Txn& txn = commit.txns[i];
    const auto [at, is_new] = planned.try_emplace(txn.pk);
    if (!is_new) {
      return Status::InvalidArgument("two transactions on one partition key in a commit");
    }
    Planned& one = at->second;
    one.partition = partitions[i];
    KVFS_ASSIGN_OR_RETURN(one.view, views_.Get(one.partition, txn.pk));
    KVFS_ASSIGN_OR_RETURN(one.txn, PlanTransaction(txn, *one.view));
    if (one.txn.failed_assert.has_value()) {
      result->failed_txn = i;
      result->failed_assert = *one.txn.failed_assert;
      return Status::Conflict("a precondition of the transaction failed");
    }
  }

  pb::Record record = NewRecord();
  const Dot dot = DotOf(record);
  result->versions.assign(commit.txns.size(), {dot.epoch, dot.counter});
  uint64_t chunk_bytes = 0;
  const PkState seen = planned.empty() ? PkState() : planned[commit.txns[0].pk].txn.basis;
  KVFS_RETURN_IF_ERROR(AddReferences(commit, seen, &record, &chunk_bytes));
  std::erase_if(planned, [](const auto& one) { return one.second.txn.change.items().empty(); });
  if (planned.empty() && record.puts().empty() && record.drops().empty()) {
    return Status::Ok();
  }
  if (planned.empty() && !commit.txns.empty()) {
    GuardDrops(commit.txns[0], &record);
  }

  Writes writes;
  for (auto& [pk, one] : planned) {
    pb::KeyChange* const key = record.add_keys();
    *key = std::move(one.txn.change);
    PlanKey(record, *key, std::move(one.txn.before), one.view->unpruned(), &writes);
  }
  KVFS_RETURN_IF_ERROR(Measure(chunk_bytes, &record));
  KVFS_RETURN_IF_ERROR(
      Store(record, chunks, std::move(writes),
            {.will_sync = commit.sync, .may_use_reserve = commit.may_use_reserve}));
  auto key = record.keys().begin();
  for (const auto& [pk, one] : planned) {
    views_.NoteRecord(one.partition, (key++)->pk(), dot);
  }
  return Status::Ok();
}

pb::Record Journal::NewRecord(const Dot& dot) const {
  pb::Record record;
  record.set_actor(dot.epoch);
  record.set_counter(dot.counter);
  record.set_is_for_tree(is_derived_);
  record.set_order(extent_.order + 1);
  record.set_time(parts_.hybrid_clock->Now(parts_.clock->WallNanos()));
  Counts deps = Ahead(extent_.applied, extent_.floor);
  deps.erase(dot.epoch);
  replication::ToProto(deps, record.mutable_deps());
  return record;
}

Status Journal::Measure(uint64_t chunk_bytes, pb::Record* record) const {
  const uint64_t record_bytes = record->ByteSizeLong();
  if (record_bytes > kMaxRecordBytes) {
    return Status::InvalidArgument("a commit on a local-first mount cannot exceed 12 MiB");
  }
  record->set_bytes(record_bytes + chunk_bytes);
  record->set_total_bytes(extent_.own_bytes + record->bytes());
  return Status::Ok();
}

Status Journal::AddReferences(const replication::Commit& commit, const PkState& seen,
                              pb::Record* record, uint64_t* new_bytes) {
  if (commit.chunks.empty() && commit.drops.empty()) {
    return Status::Ok();
  }
  std::set<replication::ChunkId> counted;
  for (const replication::ChunkPut& put : commit.chunks) {
    pb::Reference* const reference = record->add_puts();
    FillReference(put.id, put.ref, reference);
    if (put.data.has_value() && counted.insert(put.id).second) {
      KVFS_ASSIGN_OR_RETURN(const bool exists, store_->Contains(replication::ChunkDataKey(put.id)));
      reference->set_is_new(!exists);
      *new_bytes += exists ? 0 : put.data->size();
    }
  }
  // As on a quorum mount, a commit without a transaction puts unstamped references and drops any.
  PkState put_stamp;
  PkState drop_stamp{.epoch = {.number = UINT64_MAX}};
  if (!commit.txns.empty()) {
    record->set_owner(commit.txns[0].pk);
    put_stamp = drop_stamp = std::max(seen, PkState{.epoch = {}, .seq = 1});
  }
  for (const replication::ChunkDrop& drop : commit.drops) {
    FillReference(drop.id, drop.ref, record->add_drops());
    // The reference may come from a machine whose trunk was ahead of this one's.
    KVFS_ASSIGN_OR_RETURN(const auto stored, replication::StoreItems(store_).Read(
                                                 replication::ChunkRefKey(drop.id, drop.ref)));
    if (stored.has_value()) {
      KVFS_ASSIGN_OR_RETURN(const PkState stamp, replication::StampOf(*stored));
      drop_stamp = std::max(drop_stamp, stamp);
    }
  }
  *record->mutable_put_stamp() = replication::ToProto(put_stamp);
  *record->mutable_drop_stamp() = replication::ToProto(drop_stamp);
  return Status::Ok();
}

Status Journal::Store(const pb::Record& record, std::vector<ChunkChange>* chunks, Writes writes,
                      const replication::ApplyOptions& options) {
  const Dot dot = DotOf(record);
  assert(dot.counter == CountOf(extent_.applied, dot.epoch) + 1 && "records have no gaps");
  assert(CoversAll(extent_.applied, replication::FromProto(record.deps())) &&
         "a record follows its dependencies");
  for (ChunkChange& chunk : *chunks) {
    KVFS_RETURN_IF_ERROR(
        parts_.chunks->PlanPut(replication::FromProto(record.put_stamp()), dot, &chunk, &writes));
  }
  KVFS_RETURN_IF_ERROR(PlanDrops(record, store_, &writes));
  writes.push_back(WriteOf(RecordKey(dot), record.SerializeAsString()));
  writes.push_back(
      WriteOf(NumberKey(Table::kHead, dot.epoch), EncodePair(dot.counter, record.order())));
  KVFS_RETURN_IF_ERROR(store_->Apply(std::move(writes), options).status());

  drop_count_ += record.drops().empty() ? 0 : 1;
  const std::lock_guard lock(mutex_);
  Raise(&extent_.applied, dot.epoch, dot.counter);
  extent_.order = std::max(extent_.order, record.order());
  if (dot.epoch == actor_) {
    extent_.own_bytes = record.total_bytes();
  }
  return Status::Ok();
}

Task<Result<bool>> Journal::Apply(const pb::Record* record, MissingChunks missing,
                                  const replication::Commit* own) {
  // Deletions must arrive on a full disk too. The chunks were admitted when they were stored.
  const Status admitted = co_await replication::AdmitEvenIfFull(store_, 2 * record->ByteSizeLong());
  KVFS_CO_RETURN_IF_ERROR(admitted);
  std::vector<replication::ChunkPut> puts;
  for (const pb::Reference& put : record->puts()) {
    puts.push_back({IdOf(put), RefOf(put), std::nullopt});
  }
  std::vector<ChunkChange> chunks = replication::GroupByChunk(puts, {});
  std::vector<uint32_t> partitions;
  for (const pb::KeyChange& key : record->keys()) {
    partitions.push_back(parts_.replica->PartitionOfKey(key.pk()));
  }

  const Dot dot = DotOf(*record);
  const auto write_guard = co_await write_lock_.Lock();
  if (Has(extent_.applied, dot)) {
    co_return false;
  }
  if (record->is_for_tree() != is_derived_) {
    co_return Status::Conflict("a journal record is from the other side of the conversion");
  }
  if (dot.epoch == actor_ || CountOf(extent_.applied, dot.epoch) + 1 != dot.counter ||
      !CoversAll(extent_.applied, replication::FromProto(record->deps()))) {
    co_return Status::Conflict("a journal record arrived before one that precedes it");
  }
  const Guards key_guards = co_await LockPartitions(partitions);
  const Guards chunk_guards = co_await parts_.chunks->Lock(&chunks);
  Writes writes;
  if (missing == MissingChunks::kNote) {
    KVFS_CO_RETURN_IF_ERROR(PlanMissing(*record, store_, &chunks, &writes));
  } else if (missing == MissingChunks::kSkip) {
    KVFS_CO_RETURN_IF_ERROR(SkipAbsent(store_, &chunks));
  }
  const bool lacks_chunks = !writes.empty();
  if (is_derived_) {
    KVFS_CO_RETURN_IF_ERROR(ApplyToTree(*record, own, &chunks, std::move(writes)));
    missing_count_ += lacks_chunks ? 1 : 0;
    co_return true;
  }
  for (const pb::KeyChange& key : record->keys()) {
    KVFS_CO_ASSIGN_OR_RETURN(Frontier unpruned,
                             ReadFrontier(store_, PkKey(Table::kUnpruned, key.pk())));
    const Bytes prefix = PkKey(Table::kPending, key.pk());
    std::vector<PendingItem> before;
    for (const pb::ItemChange& change : key.items()) {
      KVFS_CO_ASSIGN_OR_RETURN(before.emplace_back(),
                               ReadPendingItem(store_, prefix + change.ck()));
    }
    PlanKey(*record, key, std::move(before), std::move(unpruned), &writes);
  }
  KVFS_CO_RETURN_IF_ERROR(Store(*record, &chunks, std::move(writes), {}));
  missing_count_ += lacks_chunks ? 1 : 0;
  auto partition = partitions.begin();
  for (const pb::KeyChange& key : record->keys()) {
    views_.NoteRecord(*partition++, key.pk(), dot);
  }
  co_return true;
}

// ---- Reading ----

Task<Result<Journal::LockedView>> Journal::LockView(Bytes pk) {
  const uint32_t partition = parts_.replica->PartitionOfKey(pk);
  LockedView locked;
  locked.guard = co_await parts_.replica->Lock(partition);
  KVFS_CO_ASSIGN_OR_RETURN(locked.view, views_.Get(partition, pk));
  co_return std::move(locked);
}

Result<bool> Journal::HasUnmerged(const Bytes& pk) {
  if (!is_enabled_ || is_derived_) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const auto view, views_.Get(parts_.replica->PartitionOfKey(pk), pk));
  return view->has_unmerged();
}

void Journal::OnTrunkChanged(const Bytes& pk) {
  if (is_enabled_) {
    views_.Invalidate(parts_.replica->PartitionOfKey(pk), pk);
  }
}

// ---- Upkeep ----

Task<Status> Journal::PruneKey(Bytes pk, const std::set<Bytes>* cks,
                               const std::vector<Dot>* records, const Frontier* upto) {
  // Small batches, because the mount waits for the same lock.
  constexpr size_t kItemsPerBatch = 256;
  const uint32_t partition = parts_.replica->PartitionOfKey(pk);
  const Bytes prefix = PkKey(Table::kPending, pk);
  for (auto ck = cks->begin(); ck != cks->end();) {
    const auto guard = co_await parts_.replica->Lock(partition);
    Writes writes;
    for (size_t i = 0; i < kItemsPerBatch && ck != cks->end(); ++i, ++ck) {
      KVFS_CO_ASSIGN_OR_RETURN(const PendingItem item, ReadPendingItem(store_, prefix + *ck));
      if (!item.value.siblings.empty() && IsCoveredBy(item, *upto)) {
        writes.push_back(WriteOf(prefix + *ck, std::nullopt));
      }
    }
    KVFS_CO_RETURN_IF_ERROR(store_->Apply(std::move(writes), {}).status());
  }
  Writes index;
  for (const Dot& dot : *records) {
    index.push_back(WriteOf(IndexKey(pk, dot), std::nullopt));
  }
  KVFS_CO_RETURN_IF_ERROR(store_->Apply(std::move(index), {}).status());

  const auto guard = co_await parts_.replica->Lock(partition);
  const Bytes key = PkKey(Table::kUnpruned, pk);
  KVFS_CO_ASSIGN_OR_RETURN(const Frontier unpruned, ReadFrontier(store_, key));
  const Counts left = Ahead(unpruned, *upto);
  Writes header(1, WriteOf(key, left.empty() ? std::nullopt
                                             : std::optional(replication::EncodeCounts(left))));
  views_.Invalidate(partition, pk);
  co_return store_->Apply(std::move(header), {}).status();
}

Task<Status> Journal::RaisePruned(Frontier pruned) {
  const auto guard = co_await write_lock_.Lock();
  assert(CoversAll(extent_.applied, pruned) && "only applied records are pruned");
  Writes writes;
  for (const auto& [actor, counter] : Ahead(pruned, extent_.pruned)) {
    writes.push_back(WriteOf(NumberKey(Table::kPruned, actor),
                             EncodePair(counter, CountOf(extent_.floor, actor))));
  }
  KVFS_CO_RETURN_IF_ERROR(store_->Apply(std::move(writes), {}).status());
  const std::lock_guard lock(mutex_);
  JoinInto(&extent_.pruned, Ahead(pruned, extent_.pruned));
  co_return Status::Ok();
}

Task<Status> Journal::RaiseFloor(Frontier floor, uint64_t order) {
  const auto guard = co_await write_lock_.Lock();
  if (is_derived_ && !CoversAll(extent_.applied, floor)) {
    co_return Status::Busy("this node has just converted its store");
  }
  co_return RaiseFloorLocked(floor, order, {});
}

Status Journal::RaiseFloorLocked(const Frontier& floor, uint64_t order, Writes writes,
                                 bool has_effects) {
  for (const auto& [actor, counter] : Ahead(floor, extent_.floor)) {
    writes.push_back(WriteOf(NumberKey(Table::kPruned, actor),
                             EncodePair(CountOf(extent_.pruned, actor), counter)));
  }
  const Counts skipped = Ahead(floor, extent_.applied);
  for (const auto& [actor, counter] : skipped) {
    writes.push_back(WriteOf(NumberKey(Table::kHead, actor), EncodePair(counter, order)));
  }
  if (!skipped.empty() && !has_effects) {
    is_complete_ = false;
    JoinInto(&skipped_, skipped);
    writes.push_back(WriteOf(TablePrefix(Table::kState), kIncompleteState));
  }
  KVFS_RETURN_IF_ERROR(store_->Apply(std::move(writes), {}).status());
  const std::lock_guard lock(mutex_);
  JoinInto(&extent_.floor, Ahead(floor, extent_.floor));
  JoinInto(&extent_.applied, skipped);
  ShareOldActors(&extent_);
  extent_.order = std::max(extent_.order, order);
  return Status::Ok();
}

Task<Status> Journal::SetComplete(bool is_complete, Frontier caught_up) {
  const auto guard = co_await write_lock_.Lock();
  if (is_complete && !CoversAll(caught_up, skipped_)) {
    co_return Status::Conflict("the journal has skipped more records meanwhile");
  }
  Writes writes(
      1, WriteOf(TablePrefix(Table::kState), is_complete ? kCompleteState : kIncompleteState));
  KVFS_CO_RETURN_IF_ERROR(store_->Apply(std::move(writes), {}).status());
  is_complete_ = is_complete;
  co_return Status::Ok();
}

}  // namespace kvfs::journal
