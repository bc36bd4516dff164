#include "kvcore/journal/log/journal.h"

#include <algorithm>
#include <cassert>

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/preconditions.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/journal/log/record_plan.h"
#include "kvcore/model/chunk_stage.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"
#include "kvcore/versioning/hybrid_clock.h"

namespace kvfs::journal {
namespace {

using replication::ChunkChange;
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
  if (extent->floor.unshared_size() > kMaxUnshared) {
    extent->floor.Compact();
    extent->applied.ShareBaseOf(extent->floor);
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
      bytes += 2 * (kPerEntry + write.value.size());  // in the record and in the tree
    }
  }
  return bytes;
}

void FillReference(const replication::ChunkId& id, const replication::ChunkRef& ref,
                   pb::Reference* reference) {
  reference->set_id(Bytes(AsBytes(id)));
  *reference->mutable_ref() = replication::ToProto(ref);
}

void AddChunksOf(const pb::Record& record, replication::TreeChange* change) {
  for (const pb::Reference& put : record.puts()) {
    if (put.is_new()) {
      change->new_chunks.push_back({IdOf(put), RefOf(put)});
    }
  }
  for (const pb::Reference& drop : record.drops()) {
    change->drops.push_back({IdOf(drop), RefOf(drop)});
  }
}

bool ChangesNothing(const pb::Record& record) {
  return record.facts().empty() && record.keys().empty() && record.puts().empty() &&
         record.drops().empty();
}

// A commit without writes only frees or brings chunks, and its record says so by its form.
bool HasWrites(const replication::Commit& commit) {
  return std::ranges::any_of(commit.txns, [](const replication::Txn& txn) {
    return !txn.writes.empty() || !txn.work_puts.empty() || !txn.work_erases.empty();
  });
}

}  // namespace

Status CopyingError() { return Status::Unavailable("this machine is copying the cluster's files"); }

Journal::Journal(uint64_t actor, const Parts& parts)
    : actor_(actor),
      parts_(parts),
      store_(parts.store),
      tree_(parts.store, parts.rules, std::nullopt, parts.self),
      write_lock_(parts.scheduler) {}

Status Journal::Load() {
  KVFS_ASSIGN_OR_RETURN(const auto state,
                        replication::StoreItems(store_).Read(TablePrefix(Table::kState)));
  if (!state.has_value()) {
    return Status::Ok();
  }
  JournalState::Value stored{.phase = JournalState::Phase::kConverting,
                             .is_complete = state == kCompleteState};
  KVFS_ASSIGN_OR_RETURN(const bool has_base, store_->Contains(TablePrefix(Table::kBaseState)));
  if (has_base) {
    stored.phase = JournalState::Phase::kDerived;
    KVFS_RETURN_IF_ERROR(LoadStrongKeys());
  }
  KVFS_RETURN_IF_ERROR(
      ReadActorTable(store_, Table::kHead, [&](uint64_t actor, uint64_t counter, uint64_t order) {
        Raise(&extent_.applied, actor, counter);
        extent_.order = std::max(extent_.order, order);
      }));
  KVFS_RETURN_IF_ERROR(ReadActorTable(store_, Table::kFloor,
                                      [&](uint64_t actor, uint64_t /*unused*/, uint64_t floor) {
                                        Raise(&extent_.floor, actor, floor);
                                      }));
  KVFS_ASSIGN_OR_RETURN(const auto copied,
                        replication::StoreItems(store_).Read(TablePrefix(Table::kTreeCopy)));
  KVFS_ASSIGN_OR_RETURN(copied_, replication::DecodeCounts(copied.value_or(Bytes())));
  if (copied.has_value() && copied->empty()) {  // as DiscardTree() leaves it
    stored.tree = JournalState::Tree::kAbsent;
  } else if (!CoversAll(extent_.applied, copied_)) {
    stored.tree = JournalState::Tree::kAhead;
  }
  KVFS_ASSIGN_OR_RETURN(stored.is_unfinished, store_->Contains(TablePrefix(Table::kUnfinished)));
  state_.Restore(stored);
  const Bytes salvage = TablePrefix(Table::kSalvage);
  const auto salvaged = store_->Scan(salvage, replication::PrefixEnd(salvage));
  has_salvage_ = salvaged->Valid();
  KVFS_RETURN_IF_ERROR(salvaged->status());
  KVFS_RETURN_IF_ERROR(burst_.Load(store_));
  has_unsealed_ = !burst_.empty() || !burst_.held().files().empty();
  KVFS_ASSIGN_OR_RETURN(late_seals_, LoadLateSeals(store_));
  burst_began_micros_ = parts_.clock->MonotonicMicros();
  ShareOldActors(&extent_);
  // What the assertions below rely on is an error when it comes from the disk.
  return CoversAll(extent_.applied, extent_.floor)
             ? Status::Ok()
             : Status::Corruption(
                   "the journal has pruned records that it never had; join again with an empty "
                   "data directory");
}

Task<Status> Journal::Enable() {
  const auto guard = co_await write_lock_.Lock();
  if (is_enabled()) {
    co_return Status::Ok();
  }
  Writes writes(1, WriteOf(TablePrefix(Table::kState), kIncompleteState));
  KVFS_CO_ASSIGN_OR_RETURN(const auto position,
                           store_->Apply(std::move(writes), {.will_sync = true}));
  const Status synced = co_await store_->Sync(position);
  if (synced.ok()) {
    state_.Enable();
  }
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

// ---- Adding records ----

Task<replication::CommitResult> Journal::Append(const replication::Commit* commit,
                                                MissingChunks missing, Author author) {
  replication::CommitResult result;
  const uint64_t bytes = SizeOf(*commit);
  result.status = co_await store_->Admit(bytes);
  // On a full disk, a deletion must free its space at once. Other clients read only the tree.
  const bool may_wait = result.status.ok() && author.session == 0 && HasWrites(*commit) &&
                        missing == MissingChunks::kFail;
  if (result.status.code() == Code::kNoSpace && commit->may_use_reserve) {
    result.status = Status::Ok();
  }
  std::vector<ChunkChange> chunks = replication::GroupByChunk(commit->chunks, {});
  if (result.status.ok() && !chunks.empty() && !(commit->sync && bytes <= kInlineSyncBytes)) {
    result.status = co_await replication::StageChunks(store_, parts_.scheduler, &chunks);
  }
  if (result.status.ok()) {
    const auto write_guard = co_await write_lock_.Lock();
    const Result<bool> joins_burst =
        co_await ChoosePath(commit, may_wait, /*is_small=*/bytes <= Burst::kMaxBytes / 2);
    result.status = joins_burst.status();
    const Guards chunk_guards = co_await parts_.chunks->Lock(&chunks);
    if (result.status.ok() && missing == MissingChunks::kSkip) {
      result.status = SkipAbsent(store_, &chunks);
    }
    if (result.status.ok()) {
      result.status = *joins_burst ? AddToBurst(*commit, &chunks, &result)
                                   : AppendLocked(*commit, author, &chunks, &result);
    }
  }
  replication::UnstageUnused(store_, result.status.ok(), chunks);
  co_return result;
}

Result<TreePlan> Journal::PlanCommit(const replication::Commit& commit, const Author& author,
                                     pb::Record* record, replication::CommitResult* result) {
  assert(is_derived() && "clients wait for the conversion");
  if (!is_tree_current()) {
    return CopyingError();
  }
  record->set_session(author.session);
  if (parts_.history->is_on()) {
    SetStep(commit.step, record);
  }
  // Only this node's mount sees the held files.
  const Status checked = author.session == 0 ? CheckPreconditions(burst_, commit.txns, result)
                                             : CheckPreconditions(tree_, commit.txns, result);
  KVFS_RETURN_IF_ERROR(checked);
  KVFS_ASSIGN_OR_RETURN(TreePlan plan, tree_.PlanChecked(commit.txns, record, result));
  KVFS_RETURN_IF_ERROR(tree_.CheckRealm(plan, author.realm));
  uint64_t chunk_bytes = 0;
  KVFS_RETURN_IF_ERROR(AddReferences(commit, record, &chunk_bytes));
  // A commit that only checks an item and drops chunks frees a deleted file ahead of its facts.
  if (record->facts().empty() && !commit.txns.empty() && commit.txns[0].writes.empty() &&
      commit.txns[0].work_erases.empty() && commit.txns[0].work_puts.empty()) {
    GuardDrops(commit.txns[0], record);
  }
  KVFS_RETURN_IF_ERROR(Measure(chunk_bytes, record));
  return plan;
}

Status Journal::AppendLocked(const replication::Commit& commit, const Author& author,
                             std::vector<replication::ChunkChange>* chunks,
                             replication::CommitResult* result) {
  pb::Record record = NewRecord();
  KVFS_ASSIGN_OR_RETURN(TreePlan plan, PlanCommit(commit, author, &record, result));
  if (ChangesNothing(record)) {
    return Status::Ok();
  }
  KVFS_RETURN_IF_ERROR(Store(record, chunks, &plan,
                             {.will_sync = commit.sync, .may_use_reserve = commit.may_use_reserve},
                             {.age_micros = commit.age_micros}));
  parts_.on_items(plan, author.session, author.session == 0 ? &commit : nullptr);
  return Status::Ok();
}

Task<replication::CommitResult> Journal::Draft(const replication::Commit* commit, Author author,
                                               Dot dot, pb::Record* record) {
  assert(dot.epoch != actor_);
  const auto guard = co_await write_lock_.Lock();
  replication::CommitResult result;
  EndHoldsChangedBy(commit->txns);
  result.status = co_await CompleteTree();
  if (!result.status.ok()) {
    co_return result;
  }
  *record = NewRecord(dot);
  result.status = PlanCommit(*commit, author, record, &result).status();
  record->set_bytes(0);  // they would count towards this node's own backlog
  record->set_total_bytes(0);
  if (ChangesNothing(*record)) {
    record->Clear();
  }
  co_return result;
}

pb::Record Journal::NewRecord(const Dot& dot) const {
  pb::Record record;
  record.set_actor(dot.epoch);
  record.set_counter(dot.counter);
  record.set_is_for_tree(true);
  record.set_node(parts_.history->is_on() ? parts_.self : 0);
  record.set_order(extent_.order + 1);
  record.set_time(parts_.hybrid_clock->Now(parts_.clock->WallNanos()));
  // All members have what is settled, and the counter implies the actor's own earlier records.
  Counts deps = Ahead(extent_.applied, extent_.floor);
  deps.erase(dot.epoch);
  if (dot.epoch == actor_) {  // an exact record must name all that a majority needs first
    deps = Ahead(deps, StatedBy(actor_));
  }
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

Status Journal::AddReferences(const replication::Commit& commit, pb::Record* record,
                              uint64_t* new_bytes) {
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
  // As on a quorum mount, a commit without a transaction puts unstamped references.
  if (!commit.chunks.empty() && !commit.txns.empty()) {
    StampPuts(record);
  }
  for (const replication::ChunkDrop& drop : commit.drops) {
    FillReference(drop.id, drop.ref, record->add_drops());
  }
  return Status::Ok();
}

Status Journal::PlanPuts(const pb::Record& record, std::vector<ChunkChange>* chunks,
                         Writes* writes) {
  const replication::PkState stamp = replication::FromProto(record.put_stamp());
  for (ChunkChange& chunk : *chunks) {
    KVFS_RETURN_IF_ERROR(parts_.chunks->PlanPut(stamp, DotOf(record), &chunk, writes));
  }
  return Status::Ok();
}

Status Journal::Store(const pb::Record& record, std::vector<ChunkChange>* chunks, TreePlan* plan,
                      const replication::ApplyOptions& options, replication::TreeChange change,
                      const std::function<void()>* finish) {
  Writes writes = std::move(plan->writes);
  const Dot dot = DotOf(record);
  assert(!is_unfinished() && "a record is derived from a whole tree");
  assert(dot.counter == CountOf(extent_.applied, dot.epoch) + 1 && "records have no gaps");
  assert(CoversAll(extent_.applied, replication::FromProto(record.deps())) &&
         "a record follows its dependencies");
  KVFS_RETURN_IF_ERROR(PlanPuts(record, chunks, &writes));
  KVFS_RETURN_IF_ERROR(
      PlanDrops(record, extent_.applied, extent_.floor, StatedBy(dot.epoch), store_, &writes));
  writes.push_back(WriteOf(RecordKey(dot), record.SerializeAsString()));
  writes.push_back(
      WriteOf(NumberKey(Table::kHead, dot.epoch), EncodePair(dot.counter, record.order())));
  change.is_unfinished = plan->is_unfinished;
  if (parts_.history->is_on()) {
    NoteAuthor(record, &change);
    AddChunksOf(record, &change);
    ReadSteps(record, &change);
  }
  if (change.author != 0) {  // by the author's clock, so that history finds the author's pauses
    change.age_micros =
        parts_.clock->WallNanos() / 1000 - versioning::MillisOf(record.time()) * 1000;
  }
  const std::unique_lock tree_lock(tree_mutex_);
  KVFS_RETURN_IF_ERROR(parts_.history->Apply(std::move(writes), options, change).status());

  if (finish != nullptr) {
    (*finish)();
  }
  assert(burst_.empty() && "any record is the seal, or follows it");
  NotePlan(*plan);
  NoteDependencies(record);
  drop_count_ += record.drops().empty() ? 0 : 1;
  const std::lock_guard lock(mutex_);
  Raise(&extent_.applied, dot.epoch, dot.counter);
  extent_.order = std::max(extent_.order, record.order());
  if (dot.epoch == actor_) {
    extent_.own_bytes = record.total_bytes();
  }
  return Status::Ok();
}

void Journal::NoteAuthor(const pb::Record& record, replication::TreeChange* change) const {
  change->author = record.node() == parts_.self ? 0 : record.node();
  change->is_foreign = record.actor() != actor_ && record.node() != parts_.self;
}

const Frontier& Journal::StatedBy(uint64_t actor) const {
  static const Frontier kNone;
  const auto stated = stated_.find(actor);
  return stated != stated_.end() ? stated->second : kNone;
}

void Journal::NoteDependencies(const pb::Record& record) {
  constexpr size_t kMaxActors = 64;
  if (stated_.size() >= kMaxActors && !stated_.contains(record.actor())) {
    stated_.clear();  // most of them have ended
  }
  JoinInto(&stated_[record.actor()], replication::FromProto(record.deps()));
}

Task<Result<bool>> Journal::Apply(const pb::Record* record, MissingChunks missing,
                                  const replication::Commit* own, bool follows_at_once) {
  // Deletions must arrive on a full disk too. The chunks were admitted when they were stored.
  const Status admitted = co_await replication::AdmitEvenIfFull(store_, 2 * record->ByteSizeLong());
  KVFS_CO_RETURN_IF_ERROR(admitted);
  std::vector<replication::ChunkPut> puts;
  for (const pb::Reference& put : record->puts()) {
    puts.push_back({IdOf(put), RefOf(put), std::nullopt});
  }
  std::vector<ChunkChange> chunks = replication::GroupByChunk(puts, {});

  const Dot dot = DotOf(*record);
  const auto write_guard = co_await write_lock_.Lock();
  if (Has(extent_.applied, dot)) {
    co_return false;
  }
  if (!record->is_for_tree()) {
    co_return Status::Conflict("a journal record is from before the conversion");
  }
  // A record replaces the values that its author has seen, so those must be here first.
  if (dot.epoch == actor_ || CountOf(extent_.applied, dot.epoch) + 1 != dot.counter ||
      !CoversAll(extent_.applied, replication::FromProto(record->deps()))) {
    co_return Status::Conflict("a journal record arrived before one that precedes it");
  }
  if (!has_tree()) {
    co_return CopyingError();
  }
  // Otherwise the burst would replace the values of this record, which its commits have not seen.
  const Status completed = co_await CompleteTree();
  KVFS_CO_RETURN_IF_ERROR(completed);
  const Status released = co_await ReleaseBefore(record);
  KVFS_CO_RETURN_IF_ERROR(released);
  if (Has(copied_, dot)) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_covered, tree_.CoversPuts(*record));
    missing = is_covered ? MissingChunks::kSkip : missing;
  }
  const Guards chunk_guards = co_await parts_.chunks->Lock(&chunks);
  Writes writes;
  if (missing == MissingChunks::kNote) {
    KVFS_CO_RETURN_IF_ERROR(PlanMissing(*record, store_, &chunks, &writes));
  } else if (missing == MissingChunks::kSkip) {
    KVFS_CO_RETURN_IF_ERROR(SkipAbsent(store_, &chunks));
  }
  const bool lacks_chunks = !writes.empty();
  TreePlan plan;
  // A copied tree already has the effects of the records that it covers.
  if (!Has(copied_, dot)) {
    KVFS_CO_ASSIGN_OR_RETURN(plan, tree_.PlanRecord(*record));
  }
  const bool is_late = !Has(copied_, dot) && IsBeforeJoin(record->time());
  if (is_late) {
    KVFS_CO_RETURN_IF_ERROR(ListLateFiles(*record, &writes));
  }
  std::ranges::move(writes, std::back_inserter(plan.writes));
  KVFS_CO_RETURN_IF_ERROR(Store(*record, &chunks, &plan, {}, {.follows_at_once = follows_at_once}));
  if (CoversAll(extent_.applied, copied_)) {
    state_.CatchUpWithTree();
  }
  missing_count_ += lacks_chunks ? 1 : 0;
  late_count_ += is_late ? 1 : 0;
  parts_.on_items(plan, record->session(), own);
  if (is_unfinished()) {
    const Status finished = co_await FinishLocked();
    KVFS_CO_RETURN_IF_ERROR(finished);
  }
  co_return true;
}

// ---- Upkeep ----

Task<Status> Journal::RaiseFloor(Frontier settled) {
  const auto guard = co_await write_lock_.Lock();
  assert(CoversAll(extent_.applied, settled) && "only applied records settle");
  NoteDrops();  // some wait until they are settled
  co_return RaiseFloorLocked(settled, 0, {});
}

Status Journal::RaiseFloorLocked(const Frontier& floor, uint64_t order, Writes writes,
                                 bool has_effects) {
  for (const auto& [actor, counter] : Ahead(floor, extent_.floor)) {
    writes.push_back(WriteOf(NumberKey(Table::kFloor, actor), EncodePair(counter, counter)));
  }
  const Counts skipped = Ahead(floor, extent_.applied);
  for (const auto& [actor, counter] : skipped) {
    writes.push_back(WriteOf(NumberKey(Table::kHead, actor), EncodePair(counter, order)));
  }
  if (!skipped.empty() && !has_effects) {
    state_.BecomeIncomplete();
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
  if (is_complete) {
    state_.BecomeComplete();
  } else {
    state_.BecomeIncomplete();
  }
  co_return Status::Ok();
}

}  // namespace kvfs::journal
