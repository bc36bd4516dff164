#include "kvcore/journal/sync/record_stash.h"

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {
namespace {

Status WriteEntry(replication::LocalStore* store, Bytes key, std::optional<Bytes> value) {
  std::vector<replication::StoreWrite> writes;
  writes.push_back(replication::WriteOf(std::move(key), std::move(value)));
  return store->Apply(std::move(writes), {}).status();
}

}  // namespace

Status RecordStash::Load() {
  KVFS_ASSIGN_OR_RETURN(is_applying_,
                        shared_.journal->store()->Contains(TablePrefix(Table::kUnstashing)));
  return Status::Ok();
}

Task<Status> RecordStash::Add(const pb::Record* record) {
  replication::LocalStore* const store = shared_.journal->store();
  const Status admitted = co_await replication::AdmitEvenIfFull(store, record->ByteSizeLong());
  KVFS_CO_RETURN_IF_ERROR(admitted);
  const auto guard = co_await shared_.journal->LockWrites();
  if (Has(shared_.journal->extent().applied, DotOf(*record))) {
    co_return Status::Ok();  // and perhaps deleted already, so it must not be written again
  }
  co_return WriteEntry(store, RecordKey(DotOf(*record)), record->SerializeAsString());
}

Task<Status> RecordStash::Apply(Frontier upto) {
  const auto guard = co_await apply_lock_.Lock();
  is_applying_ = true;
  Status status = co_await ApplyLocked(std::move(upto));
  if (status.ok()) {  // before peers are served again, so that they learn of the whole run
    status = co_await syncer_->SyncNow();
  }
  is_applying_ = !status.ok();
  shared_.changed->Notify();
  co_return status;
}

Task<Status> RecordStash::ApplyLocked(Frontier upto) {
  replication::LocalStore* const store = shared_.journal->store();
  const Bytes key = TablePrefix(Table::kUnstashing);
  KVFS_CO_ASSIGN_OR_RETURN(const Frontier interrupted, ReadFrontier(store, key));
  JoinInto(&upto, interrupted);
  // The end of the run is stored first, so that a restart completes it.
  KVFS_CO_RETURN_IF_ERROR(WriteEntry(store, key, replication::EncodeCounts(upto.ToCounts())));
  RecordCursor cursor(store, shared_.journal->extent().applied, upto);
  // Until the last record, the tree names chunks that are gone, and readers wait.
  for (bool follows = false; !shared_.is_closing(); follows = true) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::optional<pb::Record> record, cursor.Next());
    if (!record.has_value()) {
      co_return WriteEntry(store, key, std::nullopt);
    }
    const MissingChunks missing = shared_.caches() ? MissingChunks::kSkip : MissingChunks::kNote;
    const Result<bool> is_new =
        co_await shared_.journal->Apply(&*record, missing, nullptr, follows);
    if (is_new.status().code() == Code::kConflict) {
      // Its author sends the record again. Only a peer that left one out can cause this.
      co_return WriteEntry(store, key, std::nullopt);
    }
    KVFS_CO_RETURN_IF_ERROR(is_new.status());
  }
  co_return Status::Unavailable("the node is stopping");
}

}  // namespace kvfs::journal
