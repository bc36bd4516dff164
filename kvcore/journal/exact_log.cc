#include "kvcore/journal/exact_log.h"

#include "kvcore/journal/log/record.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/model/messages.h"

namespace kvfs::journal {

Task<Status> ExactLog::ApplyDecided(const pb::Record* record, const client::Commit* own,
                                    int64_t deadline) {
  Journal* const journal = shared_.journal;
  Frontier earlier = replication::FromProto(record->deps());
  Raise(&earlier, record->actor(), record->counter() - 1);
  const std::function<bool()> is_ready = [&] { return journal->HasApplied(earlier); };
  const bool has_earlier = co_await shared_.changed->Await(is_ready, deadline - shared_.Now());
  if (!has_earlier) {
    co_return Status::Unavailable("this machine is still receiving the changes of the others");
  }
  const MissingChunks missing = shared_.caches() ? MissingChunks::kSkip : MissingChunks::kNote;
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_new, co_await journal->Apply(record, missing, own));
  if (is_new) {
    replicator_->SyncSoon();
  }
  co_return Status::Ok();
}

Task<Result<client::VersionId>> ExactLog::Confirm(int64_t deadline) {
  Task<Status> catching_up = replicator_->CatchUp(deadline);
  client::ItemKey key(replication::kExactPk, replication::kExactCk);
  const Result<std::optional<client::Item>> item = co_await trunk_->Get(std::move(key));
  const Status caught_up = co_await catching_up;
  KVFS_CO_RETURN_IF_ERROR(item.status());
  KVFS_CO_RETURN_IF_ERROR(caught_up);
  if (!item->has_value()) {
    co_return client::VersionId();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const pb::Record record, ParseRecord((*item)->value()));
  if (!shared_.journal->HasApplied({{record.actor(), record.counter()}})) {
    const Status applied = co_await ApplyDecided(&record, nullptr, deadline);
    KVFS_CO_RETURN_IF_ERROR(applied);
  }
  co_return (*item)->version;
}

Task<Status> ExactLog::Decide(const pb::Record* record, client::VersionId previous,
                              bool may_use_reserve) {
  client::Commit swap;
  client::Txn& txn = swap.txns.emplace_back();
  txn.pk = replication::kExactPk;
  txn.asserts.push_back({client::Assert::Kind::kVersion, replication::kExactCk, previous});
  txn.writes.push_back(
      {client::Write::Kind::kPut, replication::kExactCk, record->SerializeAsString()});
  swap.sync = true;  // a record that some node has applied must not be decided otherwise later
  swap.needs_majority = true;
  swap.may_use_reserve = may_use_reserve;
  co_return (co_await trunk_->Submit(std::move(swap))).status;
}

Task<std::optional<client::CommitResult>> ExactLog::TryCommit(const client::Commit* commit,
                                                              Author author, int64_t deadline) {
  client::CommitResult result;
  const Result<client::VersionId> previous = co_await Confirm(deadline);
  if (!previous.ok()) {
    result.status = previous.status();
    co_return result;
  }
  // A draft may lose, and the node's ordinary records must have no gap. So it has its own actor.
  if (last_.epoch == 0) {
    last_.epoch = replicator_->NewActor();
  }
  const Dot dot{last_.epoch, last_.counter + 1};
  const Frontier before = shared_.journal->extent().applied;
  pb::Record record;
  result = co_await shared_.journal->Draft(commit, author, dot, &record);
  // Draft() leaves the record empty if the commit changes nothing.
  if (!result.status.ok() || record.actor() == 0) {
    co_return result;
  }
  // Every later exact commit must apply this record, so a majority first gets all that it depends
  // on.
  result.status = co_await replicator_->Publish(deadline);
  if (!result.status.ok()) {
    co_return result;
  }
  result.status = co_await Decide(&record, *previous, commit->may_use_reserve);
  if (result.status.code() == Code::kConflict) {
    co_return std::nullopt;
  }
  // A record that may still be decided keeps its dot.
  last_ = result.status.ok() ? dot : Dot();
  if (!result.status.ok()) {
    co_return result;
  }
  const Status applied = co_await ApplyDecided(&record, author.session == 0 ? commit : nullptr, 0);
  if (!applied.ok()) {
    result.status = Status(Code::kOutcomeUnknown, applied.message());
  } else if (Distance(shared_.journal->extent().applied, before) > 1) {
    // A concurrent record may have given the items other values than the commit's.
    std::ranges::fill(result.versions, kOutdatedVersion);
  }
  co_return result;
}

Task<client::CommitResult> ExactLog::Commit(const client::Commit* commit, Author author,
                                            int64_t deadline) {
  constexpr uint64_t kMaxPauseMicros = 20'000;
  std::optional<client::CommitResult> result;
  {
    const auto guard = co_await commit_lock_.Lock();
    result = co_await TryCommit(commit, author, deadline);
    while (!result.has_value() && shared_.Now() < deadline) {
      // Two members that retry in step would keep overtaking the same one.
      (void)co_await shared_.Sleep(static_cast<int64_t>(replicator_->NewActor() % kMaxPauseMicros));
      result = co_await TryCommit(commit, author, deadline);
    }
  }
  if (!result.has_value()) {
    result.emplace().status = Status::Unavailable("other machines keep committing first");
  } else if (result->status.ok()) {
    // A lock's next holder only catches up with a majority's journals. The commit stands anyway.
    (void)(co_await replicator_->Publish(deadline)).ok();
  }
  co_return std::move(*result);
}

}  // namespace kvfs::journal
