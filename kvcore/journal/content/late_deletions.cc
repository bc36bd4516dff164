#include "kvcore/journal/content/late_deletions.h"

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/journal/log/record_plan.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {
namespace {

// Erasing rewrites files of the store, so one pass is to serve many records and their drops.
constexpr int64_t kGatherMicros = 1'000'000;
constexpr int64_t kOpenFileMicros = 10'000'000;
constexpr uint64_t kBytesPerLateFile = 4096;

// The values of Table::kLateFile.
constexpr ByteView kListed;
constexpr ByteView kWithheld = "w";

replication::StoreWrite LateFileWrite(const client::ChunkRef& file, std::optional<ByteView> state) {
  return replication::WriteOf(FileKey(Table::kLateFile, file),
                              state.transform([](ByteView value) { return Bytes(value); }));
}

Result<bool> HasKeyWithPrefix(replication::LocalStore* store, const Bytes& prefix) {
  const auto rows = store->Scan(prefix, replication::PrefixEnd(prefix));
  KVFS_RETURN_IF_ERROR(rows->status());
  return rows->Valid();
}

}  // namespace

void LateDeletions::Check(bool has_dropped) {
  const uint64_t count = shared_.journal->late_count();
  const uint64_t seen = seen_count_.exchange(count);
  bool is_due = seen != count || (has_dropped && awaits_drops_);
  if (seen == UINT64_MAX) {  // the job reports an error
    const Result<bool> has_files =
        HasKeyWithPrefix(shared_.journal->store(), TablePrefix(Table::kLateFile));
    is_due = !has_files.ok() || *has_files;
  }
  if (is_due) {
    job_.RunIn(kGatherMicros);
  }
}

void LateDeletions::SetOpenFiles(std::function<bool(uint64_t ino)> is_open) {
  const std::lock_guard lock(mutex_);
  is_open_ = std::move(is_open);
}

bool LateDeletions::IsOpen(uint64_t ino) {
  const std::lock_guard lock(mutex_);
  return is_open_ != nullptr && is_open_(ino);
}

env::BackgroundJob::Spec LateDeletions::JobSpec() {
  return {.kind = kEraseJob,
          .pass = [this] { return RunPass(); },
          .pause_micros = kOpenFileMicros,
          .begin = env::BackgroundJob::Begin::kOnRequest};
}

Task<env::PassResult> LateDeletions::RunPass() {
  const Result<bool> has_withheld = co_await Withhold();
  Status status = has_withheld.status();
  if (status.ok() && *has_withheld) {
    has_garbage_ = true;
    (void)co_await job_.Sleep(kGatherMicros);
  }
  if (status.ok()) {
    status = co_await EraseFromDisk();
  }
  if (!status.ok()) {
    job_.RunIn(kOpenFileMicros);
  }
  co_return env::CheckedUnless(status);
}

Result<std::vector<client::ChunkRef>> LateDeletions::FilesIn(ByteView state) const {
  const Bytes table = TablePrefix(Table::kLateFile);
  const auto rows = shared_.journal->store()->Scan(table, replication::PrefixEnd(table));
  std::vector<client::ChunkRef> files;
  for (; rows->Valid(); rows->Next()) {
    if (rows->value() == state) {
      const ByteView key = rows->key();
      client::ChunkRef& file = files.emplace_back();
      KVFS_ASSIGN_OR_RETURN(file.ino, LastNumberOf(key));
      KVFS_ASSIGN_OR_RETURN(file.home, LastNumberOf(key.substr(0, key.size() - sizeof(file.ino))));
    }
  }
  KVFS_RETURN_IF_ERROR(rows->status());
  return files;
}

Task<Result<bool>> LateDeletions::Withhold() {
  KVFS_CO_ASSIGN_OR_RETURN(const std::vector<client::ChunkRef> listed, FilesIn(kListed));
  std::set<uint64_t> erased;
  std::vector<replication::StoreWrite> marks;
  for (const client::ChunkRef& file : listed) {
    KVFS_CO_ASSIGN_OR_RETURN(const Verdict verdict, co_await WithholdFile(file));
    if (verdict == Verdict::kWait) {
      job_.RunIn(kOpenFileMicros);
    } else if (verdict == Verdict::kErase) {
      erased.insert(file.ino);
      marks.push_back(LateFileWrite(file, kWithheld));
    }
    if (const bool goes_on = co_await job_.Sleep(1);
        !goes_on) {  // lets other tasks have the thread
      co_return Status::Unavailable("the node is stopping");
    }
  }
  if (erased.empty()) {
    co_return false;
  }
  const Status forgotten = co_await shared_.journal->history()->Forget(std::move(erased));
  KVFS_CO_RETURN_IF_ERROR(forgotten);
  const Status trimmed = co_await TrimRecords();
  KVFS_CO_RETURN_IF_ERROR(trimmed);
  KVFS_CO_RETURN_IF_ERROR(shared_.journal->store()->Apply(std::move(marks), {}).status());
  shared_.journal->NoteDrops();
  env::Wake(shared_.jobs);
  co_return true;
}

Task<Result<LateDeletions::Verdict>> LateDeletions::WithholdFile(client::ChunkRef file) {
  Journal* const journal = shared_.journal;
  const Status admitted =
      co_await replication::AdmitEvenIfFull(journal->store(), kBytesPerLateFile);
  KVFS_CO_RETURN_IF_ERROR(admitted);
  // The lock also keeps a further record from listing the file just before it leaves the list.
  const auto guard = co_await journal->LockWrites();
  if (!journal->is_tree_current()) {
    co_return Verdict::kWait;
  }
  const Status completed = co_await journal->CompleteTree();
  KVFS_CO_RETURN_IF_ERROR(completed);
  KVFS_CO_ASSIGN_OR_RETURN(const auto deleted_at, journal->tree()->DeletionTime(file));
  if (!deleted_at.has_value() || !journal->IsBeforeJoin(*deleted_at)) {
    KVFS_CO_RETURN_IF_ERROR(
        journal->store()->Apply({LateFileWrite(file, std::nullopt)}, {}).status());
    co_return Verdict::kKeep;
  }
  if (IsOpen(file.ino)) {  // its program may read on, or bring it back by a write
    co_return Verdict::kWait;
  }
  KVFS_CO_RETURN_IF_ERROR(journal->WithholdBytes(file, new_id_()));
  KVFS_CO_RETURN_IF_ERROR(QueueDrops(file));
  co_return Verdict::kErase;
}

// The nodes of the content tree stay. They are only hashes, and reclaiming the file reads them.
Status LateDeletions::QueueDrops(const client::ChunkRef& file) {
  Journal* const journal = shared_.journal;
  const Journal::Extent extent = journal->extent();
  const Counts unsettled = Ahead(extent.applied, extent.floor);
  KVFS_ASSIGN_OR_RETURN(std::vector<client::ChunkDrop> open,
                        journal->tree()->TopChunks(file, client::TreeRules::Kept::kAll));
  std::vector<replication::StoreWrite> writes;
  while (!open.empty()) {
    const client::ChunkDrop chunk = open.back();
    open.pop_back();
    KVFS_ASSIGN_OR_RETURN(const bool is_here, journal->store()->Contains(
                                                  replication::ChunkRefKey(chunk.id, chunk.ref)));
    if (is_here && chunk.ref.level > 0) {
      KVFS_ASSIGN_OR_RETURN(const Bytes node,
                            journal->store()->Get(replication::ChunkDataKey(chunk.id)));
      open.append_range(journal->tree()->rules()->ChunksBelow(chunk, node));
    } else if (is_here) {
      pb::PendingDrop drop;
      *drop.mutable_reference() = ToReference(chunk);
      drop.set_actor(journal->actor());
      drop.mutable_guard();  // so that it is not carried out if the file comes back
      writes.push_back(QueueDrop(std::move(drop), unsettled));
    }
  }
  return writes.empty() ? Status::Ok() : journal->store()->Apply(std::move(writes), {}).status();
}

Task<Status> LateDeletions::TrimRecords() {
  Journal* const journal = shared_.journal;
  // Stashed records still need their bytes, and list their files when they are applied.
  RecordCursor cursor(journal->store(), {}, journal->extent().applied);
  while (true) {
    KVFS_CO_ASSIGN_OR_RETURN(std::optional<pb::Record> record, cursor.Next());
    if (!record.has_value()) {
      co_return Status::Ok();
    }
    if (!record->is_for_tree() || !journal->IsBeforeJoin(record->time())) {
      continue;
    }
    const size_t size = record->ByteSizeLong();
    const Status admitted = co_await replication::AdmitEvenIfFull(journal->store(), size);
    KVFS_CO_RETURN_IF_ERROR(admitted);
    const auto guard = co_await journal->LockWrites();
    if (!journal->is_tree_current()) {
      co_return CopyingError();
    }
    const Bytes whole = record->SerializeAsString();
    KVFS_CO_RETURN_IF_ERROR(journal->tree()->Trim(&*record));
    const Bytes key = RecordKey(DotOf(*record));
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_stored, journal->store()->Contains(key));
    if (Bytes trimmed = record->SerializeAsString(); is_stored && trimmed != whole) {
      KVFS_CO_RETURN_IF_ERROR(
          journal->store()->Apply({replication::WriteOf(key, std::move(trimmed))}, {}).status());
    }
  }
}

Task<Status> LateDeletions::EraseFromDisk() {
  replication::LocalStore* const store = shared_.journal->store();
  awaits_drops_ = true;  // first, so that no drop goes unnoticed
  KVFS_CO_ASSIGN_OR_RETURN(const std::vector<client::ChunkRef> withheld, FilesIn(kWithheld));
  std::vector<client::ChunkRef> done;
  for (const client::ChunkRef& file : withheld) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool has_drops,
                             HasKeyWithPrefix(store, FileKey(Table::kDrop, file)));
    if (!has_drops) {
      done.push_back(file);
    }
  }
  awaits_drops_ = done.size() < withheld.size();
  if (done.empty() && (!has_garbage_ || withheld.empty())) {
    co_return Status::Ok();
  }
  // The engine erases what precedes its latest write, and there may have been none since the start.
  KVFS_CO_RETURN_IF_ERROR(
      store->Apply({LateFileWrite({.home = 0, .ino = 0}, std::nullopt)}, {}).status());
  const Status erased = co_await store->EraseGarbage([this] { return job_.is_stopping(); });
  KVFS_CO_RETURN_IF_ERROR(erased);
  has_garbage_ = false;
  const auto guard = co_await shared_.journal->LockWrites();
  std::vector<replication::StoreWrite> writes;
  for (const client::ChunkRef& file : done) {
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes state, store->Get(FileKey(Table::kLateFile, file)));
    if (state == kWithheld) {  // else a further record has listed it again
      writes.push_back(LateFileWrite(file, std::nullopt));
    }
  }
  co_return writes.empty() ? Status::Ok() : store->Apply(std::move(writes), {}).status();
}

}  // namespace kvfs::journal
