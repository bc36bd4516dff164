#include "kvcore/journal/sync/pruner.h"

#include "kvcore/journal/log/keys.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {
namespace {

constexpr size_t kDeleteBatchRecords = 1024;
constexpr int64_t kUndoMillis = int64_t{30} * 86'400'000;

}  // namespace

void Pruner::NoteRemovals() {
  const auto members = shared_.members->Get();
  for (const auto& [node, millis] : members->roster.removed) {
    removed_[node] = millis;
  }
}

// After an undo, the removed machine then catches up like any that was away. A copy of the tree
// would not do if it has removed this side too, and deleted records of its own.
bool Pruner::KeepsForUndo(const Frontier& settled) {
  NoteRemovals();
  const auto members = shared_.members->Get();
  const int64_t since = shared_.clock->WallNanos() / 1'000'000 - kUndoMillis;
  std::erase_if(removed_, [&](const auto& removal) {
    const auto& [node, millis] = removal;
    return millis <= since ||
           (!members->roster.removed.contains(node) && shared_.progress->Holds(node, settled));
  });
  return !removed_.empty();
}

Counts Pruner::NewlySettled() {
  Frontier floor = shared_.progress->Own(Stage::kFloor);
  // Nothing settles until all members have the same base, which may still bring concurrent values.
  const Counts settled = shared_.awaits_bases() ? Counts() : settlement_.Update();
  // What an earlier process has left may be kept for an undo, until all members have settled more.
  if (settled.empty() && !shared_.members->Get()->roster.listed.empty()) {
    return {};
  }
  JoinInto(&floor, settled);
  return Ahead(Meet(floor, shared_.progress->Own(Stage::kDurable)), pruned_);
}

env::BackgroundJob::Spec Pruner::JobSpec() {
  return {.kind = kPruneJob,
          .pass = [this] { return RunPass(); },
          .signal = shared_.changed,
          .is_due =
              [this] {
                return !NewlySettled().empty() || settlement_.has_unsaved() || !Deletable().empty();
              }};
}

Task<env::PassResult> Pruner::RunPass() {
  (void)co_await shared_.Sleep(kReportDelayMicros);  // so that one batch serves many reports
  NoteRemovals();  // an undo may come before the records that settle now are deleted
  const Counts settled = NewlySettled();
  Status status = settlement_.Save();
  const Status pruned = co_await Prune(settled);
  env::KeepWorst(&status, pruned);
  const Counts deletable = Deletable();
  const Status deleted = co_await DeleteRecords(deletable);
  if (deleted.ok()) {
    JoinInto(&deleted_, deletable);
    deleted_.ShareBaseOf(deletable_);
  }
  env::KeepWorst(&status, deleted);
  job_.set_pause(status.ok() ? 0 : kRetryJobMicros);
  KVFS_CO_RETURN_IF_ERROR(status);
  co_return settled.empty() ? env::PassEnd::kNoWork : env::PassEnd::kChecked;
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

Task<Status> Pruner::Prune(Counts settled) {
  if (settled.empty()) {
    co_return Status::Ok();
  }
  // The floor rises first, so that no peer is offered a record that is gone.
  const Status status = co_await shared_.journal->RaiseFloor(settled);
  KVFS_CO_RETURN_IF_ERROR(status);
  const Frontier floor = shared_.journal->extent().floor;
  shared_.progress->Advance(Stage::kFloor, floor);
  Frontier pruned = pruned_;
  JoinInto(&pruned, settled);
  pruned.ShareBaseOf(floor);
  if (!KeepsForUndo(pruned) && shared_.progress->AllReachableHold(pruned)) {
    deletable_ = pruned;
  }
  pruned_ = std::move(pruned);
  co_return Status::Ok();
}

Task<Status> Pruner::DeleteRecords(Counts upto) {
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
      const Status status = co_await replication::AdmitEvenIfFull(store, 32 * writes.size());
      KVFS_CO_RETURN_IF_ERROR(status);
      KVFS_CO_RETURN_IF_ERROR(store->Apply(std::move(writes), {}).status());
    }
    KVFS_CO_RETURN_IF_ERROR(records->status());
  }
  co_return Status::Ok();
}

}  // namespace kvfs::journal
