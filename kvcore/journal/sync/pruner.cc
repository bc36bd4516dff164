#include "kvcore/journal/sync/pruner.h"

#include <cassert>

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {
namespace {

constexpr size_t kPruneBatchItems = 32'768;
constexpr size_t kPruneBatchKeys = 512;
constexpr size_t kConcurrentPrunes = 32;
constexpr size_t kDeleteBatchRecords = 1024;
constexpr int64_t kRepairMicros = 10'000'000;
constexpr int64_t kPrunePauseMicros = 200'000;
constexpr int64_t kRetryPruneMicros = 1'000'000;

// What one batch of records has done to one key.
struct PrunedKey {
  Bytes pk;
  Frontier latest;
  std::vector<Dot> records;
  std::set<Bytes> cks;
};

}  // namespace

Frontier Pruner::Prunable() const {
  const Progress& progress = *shared_.progress;
  if (shared_.journal->tree() != nullptr) {  // which has no pending items to wait for
    return Ahead(progress.Own(Stage::kDurable), progress.Own(Stage::kPruned));
  }
  return Ahead(Meet(progress.Own(Stage::kMerged), progress.Own(Stage::kDurable)),
               progress.Own(Stage::kPruned));
}

Counts Pruner::Deletable() {
  Frontier floor = shared_.progress->Own(Stage::kFloor);
  if (!shared_.awaits_bases()) {
    JoinInto(&floor, settlement_.Update());
  }
  return Ahead(Meet(floor, shared_.progress->Own(Stage::kPruned)), deleted_);
}

Task<void> Pruner::Run() {
  const std::function<bool()> has_work = [this] {
    return !Prunable().empty() || !Deletable().empty() || settlement_.has_unsaved();
  };
  while (!shared_.is_closing()) {
    (void)co_await shared_.changed->Await(has_work, env::kUntilWoken);
    // The last merge may still be on its way to this replica.
    (void)co_await shared_.Sleep(kPrunePauseMicros);
    const Frontier target = Prunable();
    Status status;
    while (status.ok() && !shared_.is_closing() &&
           !CoversAll(shared_.progress->Own(Stage::kPruned), target)) {
      status = co_await PruneBatch(target);
    }
    const Counts deletable = Deletable();
    env::KeepWorst(&status, settlement_.Save());
    const Status deleted = co_await DeleteRecords(deletable);
    env::KeepWorst(&status, deleted);
    const env::Job job(shared_.jobs, kPruneJob);
    if (status.ok() && target.empty() && deletable.empty()) {
      job.ReportIdle();
    } else {
      job.Report(status, kRetryPruneMicros);
    }
    if (!status.ok()) {
      (void)co_await shared_.Sleep(kRetryPruneMicros);
      co_await shared_.AwaitEvent(job.Patience());
    }
  }
}

Task<Status> Pruner::PruneBatch(Frontier target) {
  if (shared_.journal->tree() != nullptr) {
    const Status raised = co_await shared_.journal->RaisePruned(target);
    KVFS_CO_RETURN_IF_ERROR(raised);
    shared_.progress->Advance(Stage::kPruned, target);
    co_return Status::Ok();
  }
  assert(CoversAll(shared_.progress->Own(Stage::kMerged), target) &&
         "only merged records are pruned");
  Frontier upto = shared_.progress->Own(Stage::kPruned);
  std::vector<PrunedKey> keys;
  {
    std::map<Bytes, size_t> positions;  // in `keys`
    RecordCursor cursor(shared_.journal->store(), upto, target);
    for (size_t items = 0; items < kPruneBatchItems && keys.size() < kPruneBatchKeys; ++items) {
      KVFS_CO_ASSIGN_OR_RETURN(const std::optional<pb::Record> record, cursor.Next());
      if (!record.has_value()) {
        JoinInto(&upto, target);
        break;
      }
      Raise(&upto, record->actor(), record->counter());
      for (const pb::KeyChange& change : record->keys()) {
        const auto [at, is_new] = positions.try_emplace(change.pk(), keys.size());
        PrunedKey& key = is_new ? keys.emplace_back() : keys[at->second];
        key.pk = change.pk();
        Raise(&key.latest, record->actor(), record->counter());
        key.records.push_back(DotOf(*record));
        for (const pb::ItemChange& item : change.items()) {
          items += key.cks.insert(item.ck()).second ? 1 : 0;
        }
      }
    }
  }
  // A replica whose journal is behind refuses the trunk, so a repair would be in vain.
  const bool may_repair = shared_.journal->HasApplied(shared_.progress->Own(Stage::kMerged));
  const std::function<Task<Status>(size_t)> prune = [&](size_t i) -> Task<Status> {
    const PrunedKey& key = keys[i];
    const std::function<bool(const KeyView&)> is_merged = [&](const KeyView& view) {
      return CoversAll(view.merged(), key.latest);
    };
    const int64_t deadline = shared_.Now() + (may_repair ? kRepairMicros : 0);
    const Status is_here = co_await feeder_->AwaitLocalTrunk(key.pk, is_merged, deadline);
    KVFS_CO_RETURN_IF_ERROR(is_here);
    co_return co_await shared_.journal->PruneKey(key.pk, &key.cks, &key.records, &upto);
  };
  Status status = co_await ForEachConcurrently(keys.size(), kConcurrentPrunes, prune);
  KVFS_CO_RETURN_IF_ERROR(status);
  if (has_branches_()) {  // they may be concurrent with these records, which must not settle yet
    co_return Status::Unavailable("writes that were accepted without a quorum are not merged yet");
  }
  status = co_await shared_.journal->RaisePruned(upto);
  KVFS_CO_RETURN_IF_ERROR(status);
  shared_.progress->Advance(Stage::kPruned, upto);
  co_return status;
}

Result<std::optional<uint64_t>> Pruner::FirstStoredActor(uint64_t lowest) const {
  const auto records = shared_.journal->store()->Scan(
      RecordKey({lowest, 0}), replication::PrefixEnd(TablePrefix(Table::kRecord)));
  KVFS_RETURN_IF_ERROR(records->status());
  if (!records->Valid()) {
    return std::optional<uint64_t>();
  }
  const ByteView key = records->key();
  KVFS_ASSIGN_OR_RETURN(const uint64_t actor,
                        LastNumberOf(key.substr(0, key.size() - sizeof(uint64_t))));
  return std::optional(actor);
}

Task<Status> Pruner::DeleteRecords(Counts upto) {
  if (upto.empty()) {
    co_return Status::Ok();
  }
  assert(CoversAll(shared_.journal->extent().pruned, upto) && "only pruned records are deleted");
  // The floor rises first, so that no peer is offered a record that is gone.
  Status status = co_await shared_.journal->RaiseFloor(upto, 0);
  KVFS_CO_RETURN_IF_ERROR(status);
  const Frontier floor = shared_.journal->extent().floor;
  shared_.progress->Advance(Stage::kFloor, floor);
  replication::LocalStore* const store = shared_.journal->store();
  // After a start, `upto` has all actors that have ever written, and few of them have records.
  uint64_t next_stored = 0;
  for (const auto& [actor, last] : upto) {
    if (deleted_.empty() && actor > next_stored) {
      KVFS_CO_ASSIGN_OR_RETURN(const auto found, FirstStoredActor(actor));
      next_stored = found.value_or(UINT64_MAX);
    }
    if (actor < next_stored) {
      continue;
    }
    const auto records = store->Scan(RecordKey({actor, CountOf(deleted_, actor) + 1}),
                                     RecordKey({actor, last}) + '\0');
    while (records->Valid() && !shared_.is_closing()) {
      std::vector<replication::StoreWrite> writes;
      for (; records->Valid() && writes.size() < kDeleteBatchRecords; records->Next()) {
        writes.push_back(replication::WriteOf(Bytes(records->key()), std::nullopt));
      }
      status = co_await replication::AdmitEvenIfFull(store, 32 * writes.size());
      KVFS_CO_RETURN_IF_ERROR(status);
      KVFS_CO_RETURN_IF_ERROR(store->Apply(std::move(writes), {}).status());
    }
    KVFS_CO_RETURN_IF_ERROR(records->status());
  }
  JoinInto(&deleted_, upto);
  deleted_.ShareBaseOf(floor);
  co_return Status::Ok();
}

}  // namespace kvfs::journal
