#include "kvcore/journal/journal_replica.h"

#include "kvcore/journal/exact_item.h"
#include "kvcore/journal/state/majority.h"

namespace kvfs::journal {

Task<Status> JournalReplica::RefreshLocks(Bytes pk) {
  if (shared_.mode() != Mode::kLocal || !shared_.progress->ReachesMajority()) {
    co_return Status::Ok();
  }
  const Status refreshed = co_await trunk_->CatchUp(LocksPkOf(pk));
  const bool is_cut = co_await IsDueToCut(&shared_, refreshed);
  co_return is_cut ? Status::Ok() : refreshed;
}

Task<Status> JournalReplica::Release(int64_t timeout_micros) {
  const Status sealed = co_await shared_.journal->Seal();
  KVFS_CO_RETURN_IF_ERROR(sealed);
  const Status held = co_await replicator_->Publish(shared_.Now() + timeout_micros);
  if (held.code() != Code::kUnavailable) {
    co_return held;
  }
  // The next holder of the lock must find these writes. But without a majority they cannot be
  // merged, and the lock must still be released.
  co_return shared_.progress->MajorityReceives() ? Status::Busy("the journal is still being sent")
                                                 : Status::Ok();
}

Task<Status> JournalReplica::Acquire() {
  if (is_remote() || !shared_.progress->ReachesMajority()) {
    co_return Status::Ok();
  }
  const Status caught_up = co_await replicator_->CatchUp(shared_.Now() + timeout_micros_);
  const bool is_cut = co_await IsDueToCut(&shared_, caught_up);
  co_return is_cut ? Status::Ok() : caught_up;
}

Task<bool> JournalReplica::AwaitIncoming(int64_t timeout_micros) {
  const Progress& progress = *shared_.progress;
  const std::vector<env::NodeId> members = progress.ReachableMembers();
  Frontier announced;
  for (const env::NodeId member : members) {
    JoinInto(&announced, progress.OfPeer(member, Stage::kDurable));
  }
  const std::function<bool()> is_over = [&] {
    return is_remote() || shared_.journal->HasApplied(announced) ||
           progress.ReachableMembers().size() < members.size();
  };
  co_return co_await shared_.changed->Await(is_over, timeout_micros);
}

Task<Result<std::vector<client::WorkItem>>> JournalReplica::RunnableJobs(int64_t now_millis,
                                                                         uint32_t limit) {
  if (is_remote()) {
    co_return co_await trunk_->server()->DueWork(now_millis, limit);
  }
  if (shared_.mode() == Mode::kCatchingUp) {
    co_return std::vector<client::WorkItem>();
  }
  const Status sealed = co_await shared_.journal->SealJobs();
  KVFS_CO_RETURN_IF_ERROR(sealed);
  co_return replicator_->job_index()->Runnable(now_millis, limit);
}

Result<bool> JournalReplica::IsKeptUnseen(const client::ChunkDrop& reference) {
  if (shared_.mode() != Mode::kLocal) {
    return false;  // each member checks a drop against its own contents
  }
  return shared_.journal->ReadTree([&] { return replicator_->keeper().MayName(reference); });
}

bool JournalReplica::HasChunk(const client::ChunkId& id) {
  const Result<bool> is_here = shared_.journal->store()->Contains(replication::ChunkDataKey(id));
  return is_here.ok() && *is_here;
}

uint64_t JournalReplica::connectivity() const {
  return shared_.mode() == Mode::kLocal ? shared_.progress->connectivity() : 0;
}

bool JournalReplica::IsAbsent(uint64_t node) const {
  // A machine that has only just started knows nothing of the others.
  const Progress& progress = *shared_.progress;
  const bool is_connected = progress.ReachesMajority() || progress.ReachableMembers().size() > 1;
  return is_connected && !progress.IsHeardOf(node);
}

int64_t JournalReplica::offline_micros() const {
  const std::optional<int64_t> since = shared_.progress->AloneSince();
  return since.has_value() && shared_.mode() == Mode::kLocal ? shared_.Now() - *since : 0;
}

uint64_t JournalReplica::isolation() const {
  return is_remote() || shared_.progress->ReachesAll() ? 0 : shared_.progress->connectivity();
}

Task<Result<std::vector<uint64_t>>> JournalReplica::HoldersOf(client::ItemKey key) {
  const Status sealed = co_await shared_.journal->Seal();
  KVFS_CO_RETURN_IF_ERROR(sealed);
  if (const auto lock = shared_.journal->LockTree();
      shared_.journal->burst()->held().items().Find(key.pk, key.ck) != nullptr) {
    co_return std::vector<uint64_t>(1, shared_.self());
  }
  KVFS_CO_ASSIGN_OR_RETURN(const std::optional<client::Item> item,
                           shared_.journal->tree()->Get(key.pk, key.ck));
  const Journal::Extent extent = shared_.journal->extent();
  Frontier records;  // that wrote the item and that some member may lack
  for (const client::Sibling& one :
       item.has_value() ? item->siblings : std::vector<client::Sibling>()) {
    const Dot record = RecordOfItem(one.dot);
    if (CountOf(extent.applied, record.epoch) > 0 && !Has(extent.floor, record)) {
      Raise(&records, record.epoch, record.counter);
    }
  }
  std::vector<uint64_t> holders = shared_.members->Get()->nodes;
  std::erase_if(holders, [&](env::NodeId node) {
    return node != shared_.self() &&
           !CoversAll(shared_.progress->OfPeer(node, Stage::kDurable), records);
  });
  co_return holders;
}

}  // namespace kvfs::journal
