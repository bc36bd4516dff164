#include "kvcore/journal/committer.h"

#include <algorithm>

#include "kvcore/journal/state/majority.h"
#include "kvcore/model/transaction.h"

namespace kvfs::journal {

Task<client::CommitResult> Committer::Submit(client::Commit* commit, Author author, Order order) {
  bool is_exact = order == Order::kExact;
  for (client::Txn& txn : commit->txns) {
    const Status checked = replication::CheckTxn(txn);
    const Result<bool> is_strong = checked.ok() ? shared_.journal->IsStrong(txn.pk) : checked;
    if (!is_strong.ok()) {
      co_return FailedCommit(is_strong.status());
    }
    is_exact |= *is_strong || txn.set_strong.has_value();
    const auto is_lock = [&](const client::Write& write) {
      return shared_.journal->tree()->rules()->IsExact(txn.pk, write.ck);
    };
    if (commit->txns.size() == 1 && txn.writes.size() == 1 && is_lock(txn.writes.front())) {
      co_return co_await SubmitLock(commit, author, is_exact ? Order::kExact : order);
    }
    std::erase_if(txn.writes, is_lock);  // of a file that is reclaimed; its lease runs out
  }
  if (is_exact) {
    co_return co_await SubmitExact(commit, author, order);
  }
  co_return co_await SubmitWithChunks(commit, author);
}

// The chunks travel in a record of their own, on which the exact one depends.
Task<client::CommitResult> Committer::SubmitExact(client::Commit* commit, Author author,
                                                  Order order) {
  parts_.unsent->Clear();
  client::Commit step;
  step.may_use_reserve = commit->may_use_reserve;
  step.chunks = commit->chunks;
  client::CommitResult result;
  if (!step.chunks.empty()) {
    result = co_await SubmitWithChunks(&step, author);
  }
  step = *commit;
  for (client::ChunkPut& put : step.chunks) {
    put.data.reset();
  }
  // Chunks alone need no place in the order of exact records, only a majority that holds them.
  const Attempt decide = [&]() -> Task<Status> {
    if (step.txns.empty() && step.drops.empty()) {
      co_return co_await parts_.replicator->Publish(Deadline());
    }
    result = co_await parts_.exact->Commit(&step, author, Deadline());
    co_return result.status;
  };
  if (result.status.ok()) {
    Task<Status> deciding =
        order == Order::kExact ? decide() : WithMajority(&shared_, Deadline(), decide);
    Status status = co_await deciding;
    result.status = std::move(status);
  }
  co_return result;
}

Result<ExactItem> Committer::ReadLock(const client::Commit& commit) const {
  const client::Txn& txn = commit.txns.front();
  const client::ItemKey key(txn.pk, txn.writes.front().ck);
  Journal* const journal = shared_.journal;
  Result<ExactItem> item = journal->ReadTree(
      [&] { return ExactItem::Read(*parts_.replicator->trunk(), *journal->tree(), key); });
  KVFS_RETURN_IF_ERROR(item.status());
  const std::optional<client::Item> shown = item->Shown();
  if (!txn.asserts.empty() &&
      txn.asserts.front().version != (shown ? shown->version : client::VersionId())) {
    return Status::Conflict("a precondition of the transaction failed");
  }
  return item;
}

Task<client::CommitResult> Committer::AppendLock(const client::Commit* commit, Author author) {
  const client::Write& write = commit->txns.front().writes.front();
  const client::ItemKey key(commit->txns.front().pk, write.ck);
  LockTurns* const turns = parts_.replicator->lock_turns();
  const Result<env::NodeId> arbiter = co_await turns->Take(key, Deadline());
  if (!arbiter.ok()) {
    co_return FailedCommit(arbiter.status());
  }
  const Result<ExactItem> item = ReadLock(*commit);
  client::CommitResult result = FailedCommit(item.status());
  if (item.ok()) {
    client::Commit step;
    step.may_use_reserve = commit->may_use_reserve;
    step.txns = {item->ToJournal(write)};
    result = co_await Append(&step, MissingChunks::kFail, author);
    result.failed_assert = 0;
  }
  co_await turns->End(*arbiter, key, result.status.ok());
  co_return result;
}

Task<client::CommitResult> Committer::SubmitLock(const client::Commit* commit, Author author,
                                                 Order order) {
  const client::Write& write = commit->txns.front().writes.front();
  const Result<ExactItem> item = ReadLock(*commit);
  if (!item.ok()) {
    co_return FailedCommit(item.status());
  }
  client::Commit step;
  step.may_use_reserve = commit->may_use_reserve;
  client::CommitResult result = FailedCommit(NoMajorityError());
  if (shared_.progress->ReachesMajority()) {
    step.txns = {item->ToTrunk(write)};
    result = co_await parts_.trunk->Submit(step);
    (void)co_await IsDueToCut(&shared_, result.status);  // so that the caller can tell
  }
  // Without a majority the change goes to the journal, so that programs can still lock offline.
  if (result.status.code() == Code::kUnavailable && order != Order::kExact) {
    result = co_await AppendLock(commit, author);
    co_return result;
  }
  step.txns = {item->WithoutJournal()};
  if (result.status.ok() && !step.txns[0].writes.empty()) {
    // The trunk's value includes the journal's. If that stays, the next read finds both again.
    (void)(co_await Append(&step, MissingChunks::kFail, author)).status.ok();
  }
  co_return result;
}

Task<client::CommitResult> Committer::SubmitWithChunks(client::Commit* commit, Author author) {
  client::CommitResult result = co_await Append(commit, MissingChunks::kFail, author);
  // The commit names a chunk that is not here. A thin member only refers to it, or a conflict copy
  // would download the whole file. A full member must have it, and fetches it.
  if (result.status.code() == Code::kNotFound && shared_.caches()) {
    result.status = co_await parts_.replicator->cache()->ReferToAbsent(commit);
    if (result.status.ok()) {
      result = co_await Append(commit, MissingChunks::kSkip, author);
    }
  } else if (result.status.code() == Code::kNotFound) {
    std::map<client::ChunkId, Bytes> bytes;
    const Status supplied = co_await SupplyChunks(commit, &bytes);
    if (!supplied.ok()) {
      co_return FailedCommit(supplied);
    }
    result = co_await Append(commit, MissingChunks::kFail, author);
  }
  co_return result;
}

Task<client::CommitResult> Committer::Append(const client::Commit* commit, MissingChunks missing,
                                             Author author) {
  client::CommitResult result = co_await parts_.replicator->Append(commit, missing, author);
  // The node has begun to replace its tree since the client looked.
  constexpr int64_t kPollMicros = 5'000;
  for (int64_t waited = 0; result.status.code() == Code::kUnavailable && !shared_.is_closing() &&
                           waited < options_.timeout_micros;
       waited += kPollMicros) {
    co_await env::SleepFor(shared_.scheduler, kPollMicros);
    result = co_await parts_.replicator->Append(commit, missing, author);
  }
  if (result.status.ok() && commit->sync) {
    // The record is applied and will be sent, so no error may say that the commit has failed.
    if (const Status held = co_await AwaitPeers(); !held.ok()) {
      result.status = Status(Code::kOutcomeUnknown, held.message());
    }
  }
  co_return result;
}

Task<Status> Committer::SupplyChunks(client::Commit* commit,
                                     std::map<client::ChunkId, Bytes>* bytes) {
  std::set<client::ChunkId> supplied;
  for (const client::ChunkPut& put : commit->chunks) {
    if (put.data.has_value()) {
      supplied.insert(put.id);
    }
  }
  for (client::ChunkPut& put : commit->chunks) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_here,
                             shared_.journal->store()->Contains(replication::ChunkDataKey(put.id)));
    if (!is_here && supplied.insert(put.id).second) {
      KVFS_CO_ASSIGN_OR_RETURN(Bytes data,
                               co_await parts_.chunks->ReadChunk(put.id, 0, UINT32_MAX));
      (*bytes)[put.id] = std::move(data);
      put.data = (*bytes)[put.id];  // which only borrows them
    }
  }
  co_return Status::Ok();
}

Task<Status> Committer::AwaitPeers() {
  if (!options_.sync_majority) {
    co_return Status::Ok();
  }
  const Status flushed = co_await parts_.replicator->Flush();
  KVFS_CO_RETURN_IF_ERROR(flushed);
  shared_.progress->NoteUrgency();
  const Progress& progress = *shared_.progress;
  const Frontier records = progress.Own(Stage::kDurable);
  const std::function<bool()> is_held = [&] {
    return progress.MajorityHolds(records) || progress.AllReachableHold(records);
  };
  // A long backlog takes its time, so only a standstill is an error.
  for (Frontier before;;) {
    const bool is_done = co_await shared_.changed->Await(is_held, options_.timeout_micros);
    if (is_done) {
      co_return Status::Ok();
    }
    const Frontier merged = Meet(progress.Own(Stage::kMerged), records);
    const bool has_advanced = std::exchange(before, merged) != merged;
    if (!has_advanced || shared_.is_closing()) {
      co_return Status::Unavailable("the other nodes do not confirm the data");
    }
  }
}

}  // namespace kvfs::journal
