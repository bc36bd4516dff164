// Journal: what copies and the conversion do to the tree.
#include <cassert>

#include "kvcore/env/task_set.h"
#include "kvcore/journal/log/journal.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {

Status Journal::LoadStrongKeys() {
  KVFS_ASSIGN_OR_RETURN(const client::ScanPage page, tree_.Scan(kStrongKeysPk, {}, {}, 0));
  may_have_strong_keys_ = page.more;
  return Status::Ok();
}

Result<bool> Journal::IsStrong(ByteView pk) const {
  if (!may_have_strong_keys_) {
    return false;
  }
  return store_->Contains(replication::TreePrefix(kStrongKeysPk) + StrongKeyCk(pk));
}

void Journal::NotePlan(const TreePlan& plan) {
  has_salvage_ = has_salvage_ || plan.has_salvage;
  if (plan.is_unfinished) {
    state_.LeaveRecordUnfinished();
  }
  content_job_count_ += plan.files_with_jobs.empty() ? 0 : 1;
  const auto strong = plan.items.lower_bound({kStrongKeysPk, {}});
  if (strong != plan.items.end() && strong->first.first == kStrongKeysPk) {
    may_have_strong_keys_ = true;
  }
}

// ---- Records in parts ----

Task<Status> Journal::FinishRecord() {
  const auto guard = co_await write_lock_.Lock();
  co_return co_await FinishLocked();
}

Task<Status> Journal::FinishLocked() {
  while (is_unfinished()) {
    co_await env::SleepFor(parts_.scheduler, 1);  // lets other tasks have the thread
    pb::Record head;
    KVFS_CO_ASSIGN_OR_RETURN(TreePlan plan, tree_.PlanNextPart(&head));
    uint64_t bytes = 0;
    for (const replication::StoreWrite& write : plan.writes) {
      bytes += write.key.size() + write.value.size();
    }
    const Status admitted = co_await replication::AdmitEvenIfFull(store_, bytes);
    KVFS_CO_RETURN_IF_ERROR(admitted);
    replication::TreeChange change{.is_unfinished = plan.is_unfinished, .continues = true};
    NoteAuthor(head, &change);
    {
      const std::unique_lock lock(tree_mutex_);
      KVFS_CO_RETURN_IF_ERROR(parts_.history->Apply(std::move(plan.writes), {}, change).status());
      NotePlan(plan);
      if (!plan.is_unfinished) {
        state_.FinishRecord();
      }
    }
    ++part_count_;
    parts_.on_items(plan, head.session(), nullptr);
    if (!plan.is_unfinished) {
      parts_.on_finished();
    }
  }
  co_return Status::Ok();
}

// ---- Copies ----

Status Journal::DiscardTree(uint64_t source) {
  assert(!has_unsealed_ && "its commits need the tree");
  copying_.reset();
  if (parts_.history->is_on() && is_derived()) {
    // What an interrupted copy or record has left is no tree, and so gets no moment.
    copying_ = {.author = source,
                .is_foreign = true,
                .is_unfinished = true,
                .continues = !has_tree() || is_unfinished()};
  }
  if (has_tree()) {
    KVFS_RETURN_IF_ERROR(KeepSalvage());
  }
  const std::unique_lock lock(tree_mutex_);
  Writes writes{replication::WriteOf(TablePrefix(Table::kTreeCopy), Bytes()),
                replication::WriteOf(TablePrefix(Table::kState), kIncompleteState),
                replication::WriteOf(TablePrefix(Table::kUnfinished), std::nullopt)};
  KVFS_RETURN_IF_ERROR(store_->Apply(std::move(writes), {}).status());
  state_.DiscardTree();
  return copying_.has_value() ? WriteCopy({}) : parts_.history->Reset();
}

Status Journal::WriteCopy(Writes writes) {
  assert(!has_tree());
  if (!copying_.has_value()) {
    return store_->Apply(std::move(writes), {}).status();
  }
  KVFS_RETURN_IF_ERROR(parts_.history->Apply(std::move(writes), {}, *copying_).status());
  copying_->continues = true;
  return Status::Ok();
}

Status Journal::AdoptTree(const Frontier& records, const Frontier& floor, uint64_t order) {
  assert(!has_tree() && CoversAll(records, extent_.floor) &&
         "the records to apply again are stored");
  // The copy lacks the records that only this node has. They commute with it, so they are simply
  // applied again.
  RecordCursor cursor(store_, records, extent_.applied);
  while (true) {
    KVFS_ASSIGN_OR_RETURN(const std::optional<pb::Record> record, cursor.Next());
    if (!record.has_value()) {
      break;
    }
    KVFS_ASSIGN_OR_RETURN(TreePlan plan, tree_.PlanRecord(*record));
    while (true) {
      KVFS_RETURN_IF_ERROR(WriteCopy(std::move(plan.writes)));
      const bool has_more = std::exchange(plan.is_unfinished, false);  // nobody reads the tree yet
      NotePlan(plan);
      if (!has_more) {
        break;
      }
      pb::Record head;
      KVFS_ASSIGN_OR_RETURN(plan, tree_.PlanNextPart(&head));
    }
  }
  KVFS_RETURN_IF_ERROR(LoadStrongKeys());
  if (copying_.has_value()) {
    copying_->is_unfinished = false;
    KVFS_RETURN_IF_ERROR(WriteCopy({}));
  } else {
    // No moment has rows for the copied items, and missing rows look like files that did not exist.
    KVFS_RETURN_IF_ERROR(parts_.history->Reset());
  }
  const std::optional<Bytes> held =
      records.empty() ? std::nullopt : std::optional(replication::EncodeCounts(records.ToCounts()));
  KVFS_RETURN_IF_ERROR(
      RaiseFloorLocked(floor, order, {replication::WriteOf(TablePrefix(Table::kTreeCopy), held)}));
  copied_ = records;
  ++content_job_count_;
  state_.AdoptTree();
  if (CoversAll(extent_.applied, copied_)) {
    state_.CatchUpWithTree();
  }
  return Status::Ok();
}

// ---- Withheld bytes ----

Task<Result<bool>> Journal::TrimIfCopied(pb::Record* record) {
  if (is_tree_current()) {
    co_return false;
  }
  const auto guard = co_await write_lock_.Lock();
  if (!has_tree()) {
    co_return CopyingError();
  }
  if (!Has(copied_, DotOf(*record))) {
    co_return false;
  }
  KVFS_CO_RETURN_IF_ERROR(tree_.Trim(record));
  co_return tree_.CoversPuts(*record);
}

Task<Status> Journal::RestoreBytes(client::ChunkRef file, Bytes supplied, uint64_t id) {
  const Status admitted = co_await replication::AdmitEvenIfFull(store_, 2 * supplied.size());
  KVFS_CO_RETURN_IF_ERROR(admitted);
  const auto guard = co_await write_lock_.Lock();
  if (!has_tree()) {
    co_return CopyingError();
  }
  const Status sealed = co_await SealLocked();
  KVFS_CO_RETURN_IF_ERROR(sealed);
  const client::RecordId as{{id, 1}, parts_.hybrid_clock->Now(parts_.clock->WallNanos())};
  KVFS_CO_ASSIGN_OR_RETURN(TreePlan plan, tree_.PlanRestore(file, supplied, as));
  if (plan.writes.empty()) {
    co_return Status::Ok();
  }
  {
    const std::unique_lock lock(tree_mutex_);
    // No moment is to keep the file without its bytes.
    KVFS_CO_RETURN_IF_ERROR(
        parts_.history->Apply(std::move(plan.writes), {}, {.follows_at_once = true}).status());
  }
  parts_.on_items(plan, 0, nullptr);
  co_return Status::Ok();
}

bool Journal::IsBeforeJoin(client::HybridTime time) const {
  return versioning::MillisOf(time) < joined_millis_;
}

Status Journal::ListLateFiles(const pb::Record& record, Writes* writes) const {
  KVFS_ASSIGN_OR_RETURN(const auto files, parts_.rules->FilesChangedBy(record.facts()));
  for (const client::ChunkRef& file : files) {
    writes->push_back(replication::WriteOf(FileKey(Table::kLateFile, file), Bytes()));
  }
  return Status::Ok();
}

Status Journal::WithholdBytes(const client::ChunkRef& file, uint64_t id) {
  assert(burst_.empty() && "whatever changes the tree seals first");
  const client::RecordId as{{id, 1}, parts_.hybrid_clock->Now(parts_.clock->WallNanos())};
  KVFS_ASSIGN_OR_RETURN(TreePlan plan, tree_.PlanWithholding(file, as));
  if (plan.writes.empty()) {
    return Status::Ok();
  }
  {
    const std::unique_lock lock(tree_mutex_);
    KVFS_RETURN_IF_ERROR(store_->Apply(std::move(plan.writes), {}).status());
    NotePlan(plan);
  }
  parts_.on_items(plan, 0, nullptr);
  return Status::Ok();
}

// ---- Salvage ----

// The peer may have forgotten a file that an unsettled record of this node still uses, so its facts
// are saved before the tree goes.
Status Journal::KeepSalvage() {
  RecordCursor cursor(store_, extent_.floor, extent_.applied);
  while (true) {
    KVFS_ASSIGN_OR_RETURN(const std::optional<pb::Record> record, cursor.Next());
    if (!record.has_value()) {
      return Status::Ok();
    }
    KVFS_ASSIGN_OR_RETURN(TreePlan plan, tree_.PlanSalvage(*record));
    KVFS_RETURN_IF_ERROR(store_->Apply(std::move(plan.writes), {}).status());
    NotePlan(plan);
  }
}

Task<Status> Journal::RestateSalvage(bool only_discards) {
  Bytes key = TablePrefix(Table::kSalvage);
  while (has_salvage_ && is_tree_current()) {
    const auto guard = co_await write_lock_.Lock();
    EndHolds();
    const Status completed = co_await CompleteTree();
    KVFS_CO_RETURN_IF_ERROR(completed);
    if (is_tree_current()) {
      KVFS_CO_RETURN_IF_ERROR(RestateNext(&key, only_discards));
    }
  }
  co_return Status::Ok();
}

Status Journal::RestateNext(Bytes* key, bool only_discards) {
  const Bytes table = TablePrefix(Table::kSalvage);
  const auto rows = store_->Scan(*key, replication::PrefixEnd(table));
  if (!rows->Valid()) {
    KVFS_RETURN_IF_ERROR(rows->status());
    // A record may have added one before `*key` meanwhile.
    has_salvage_ = std::exchange(*key, table) != table;
    NoteDrops();
    return Status::Ok();
  }
  *key = Bytes(rows->key());
  pb::Record record = NewRecord();
  KVFS_ASSIGN_OR_RETURN(TreePlan plan, tree_.PlanRestatement(rows->value(), &record));
  if (only_discards) {
    record.clear_facts();
  }
  return StoreFollowUp(std::move(record), std::move(plan), *key);
}

Status Journal::StoreFollowUp(pb::Record record, TreePlan plan, const Bytes& row) {
  if (record.facts().empty()) {
    return store_->Apply({replication::WriteOf(row, std::nullopt)}, {}).status();
  }
  plan.writes.push_back(replication::WriteOf(row, std::nullopt));
  KVFS_RETURN_IF_ERROR(Measure(0, &record));
  std::vector<replication::ChunkChange> no_chunks;
  KVFS_RETURN_IF_ERROR(Store(record, &no_chunks, &plan, {}, {}));
  parts_.on_items(plan, 0, nullptr);
  return Status::Ok();
}

// ---- Converting ----

Result<TreePlan> Journal::PlanImport(const std::vector<client::ItemKey>& changed,
                                     const client::OldItems& before, const client::OldItems& after,
                                     uint64_t id) const {
  const client::RecordId as{{id, 1}, parts_.hybrid_clock->Now(parts_.clock->WallNanos())};
  return tree_.PlanImport(changed, before, after, as);
}

Status Journal::ApplyImport(TreePlan plan) {
  assert(!has_unsealed_ && "whatever changes the tree seals first");
  {
    const std::unique_lock lock(tree_mutex_);
    if (is_derived()) {
      KVFS_RETURN_IF_ERROR(parts_.history->Apply(std::move(plan.writes), {}, {}).status());
    } else {  // the conversion itself only moves the items
      KVFS_RETURN_IF_ERROR(store_->Apply(std::move(plan.writes), {}).status());
    }
    NotePlan(plan);
  }
  if (is_derived()) {
    parts_.on_items(plan, 0, nullptr);
  }
  return Status::Ok();
}

Status Journal::BeginDeriving(std::vector<replication::StoreWrite> writes) {
  assert(!is_derived());
  KVFS_RETURN_IF_ERROR(LoadStrongKeys());
  writes.push_back(replication::WriteOf(TablePrefix(Table::kUnstashing), std::nullopt));
  KVFS_RETURN_IF_ERROR(RaiseFloorLocked(extent().applied, 0, std::move(writes)));
  state_.BeginDeriving();
  return parts_.history->Reload();
}

Status Journal::SkipOldRecords(const Frontier& records, uint64_t order) {
  return RaiseFloorLocked(records, order, {}, /*has_effects=*/true);
}

}  // namespace kvfs::journal
