#include "kvcore/journal/sync/rescued_records.h"

#include "kvcore/base/coding.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {

Bytes RescuedKey(const pb::Record& record) {
  Bytes key = NumberKey(Table::kRescued, record.order());
  PutBigEndian64(&key, record.actor());
  PutBigEndian64(&key, record.counter());
  return key;
}

Status RescuedRecords::Load() {
  const Bytes table = TablePrefix(Table::kRescued);
  const auto rows = shared_.journal->store()->Scan(table, replication::PrefixEnd(table));
  is_pending_ = rows->Valid();
  return rows->status();
}

Task<Result<bool>> RescuedRecords::Apply() {
  if (!is_pending_ || shared_.mode() != Mode::kLocal) {
    co_return false;
  }
  replication::LocalStore* const store = shared_.journal->store();
  const Bytes table = TablePrefix(Table::kRescued);
  const auto rows = store->Scan(table, replication::PrefixEnd(table));
  Status status;
  for (; rows->Valid() && status.ok() && !shared_.is_closing(); rows->Next()) {
    KVFS_CO_ASSIGN_OR_RETURN(const pb::Record record, ParseRecord(rows->value()));
    status = co_await ApplyOne(&record);
    if (status.ok()) {
      status = store->Apply({replication::WriteOf(Bytes(rows->key()), std::nullopt)}, {}).status();
    }
  }
  const Status synced = co_await syncer_->SyncNow();
  KVFS_CO_RETURN_IF_ERROR(status);
  KVFS_CO_RETURN_IF_ERROR(synced);
  KVFS_CO_RETURN_IF_ERROR(Load());
  co_return true;
}

Task<Status> RescuedRecords::ApplyOne(const pb::Record* record) {
  Journal* const journal = shared_.journal;
  if (journal->HasApplied({{record->actor(), record->counter()}})) {
    co_return Status::Ok();
  }
  Frontier earlier = replication::FromProto(record->deps());
  Raise(&earlier, record->actor(), record->counter() - 1);
  const Counts lacking = Ahead(earlier, journal->extent().applied);
  if (!lacking.empty()) {
    const Status filled = co_await FillGaps(&lacking, record);
    KVFS_CO_RETURN_IF_ERROR(filled);
  }
  const MissingChunks missing = shared_.caches() ? MissingChunks::kSkip : MissingChunks::kNote;
  co_return (co_await journal->Apply(record, missing)).status();
}

// If any member had the real record, the machines would differ for good.
Task<Status> RescuedRecords::FillGaps(const Counts* lacking, const pb::Record* next) {
  const Progress& progress = *shared_.progress;
  const auto members = shared_.members->Get();
  const bool has_all_of_others = std::ranges::all_of(members->nodes, [&](env::NodeId node) {
    return node == shared_.self() ||
           (progress.IsReachable(node) &&
            shared_.journal->HasApplied(progress.OfPeer(node, Stage::kDurable)));
  });
  if (!has_all_of_others) {
    co_return Status::Unavailable(
        "they follow a change that was unreadable, and that another machine may have; switch all "
        "machines on, or remove those that are gone");
  }
  for (const auto& [actor, last] : *lacking) {
    pb::Record empty;
    empty.set_actor(actor);
    empty.set_is_for_tree(true);
    empty.set_time(next->time());
    empty.set_total_bytes(actor == next->actor() ? next->total_bytes() - next->bytes() : 0);
    for (uint64_t counter = CountOf(shared_.journal->extent().applied, actor) + 1; counter <= last;
         ++counter) {
      empty.set_counter(counter);
      empty.set_order(next->order() - 1 - (last - counter));  // the latest that it can have had
      KVFS_CO_RETURN_IF_ERROR(CheckRecord(empty));
      const Result<bool> applied = co_await shared_.journal->Apply(&empty, MissingChunks::kFail);
      KVFS_CO_RETURN_IF_ERROR(applied.status());
    }
  }
  co_return Status::Ok();
}

}  // namespace kvfs::journal
