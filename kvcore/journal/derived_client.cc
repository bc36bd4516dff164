#include "kvcore/journal/derived_client.h"

#include <algorithm>

#include "kvcore/journal/exact_item.h"
#include "kvcore/model/transaction.h"

namespace kvfs::journal {
namespace {

client::CommitResult CommitWith(Status status) {
  client::CommitResult result;
  result.status = std::move(status);
  return result;
}

Status NoTreeError() {
  return Status::Unavailable("this machine has not copied the cluster's files yet");
}

}  // namespace

// ---- Reads ----

Task<Status> DerivedClient::AwaitTree() {
  const std::function<bool()> is_ready = [this] { return has_tree(); };
  env::Wake(shared_.jobs);
  const bool is_there = co_await shared_.changed->Await(is_ready, options_.cluster.timeout_micros);
  co_return is_there ? Status::Ok() : NoTreeError();
}

template <typename Read>
std::invoke_result_t<Read> DerivedClient::ReadTree(Read read) {
  const auto lock = shared_.journal->LockTree();
  if (!shared_.journal->is_tree_current()) {
    return NoTreeError();
  }
  return read();
}

Result<std::optional<client::Item>> DerivedClient::GetLocked(const client::ItemKey& key) {
  KVFS_RETURN_IF_ERROR(replication::CheckUserPk(key.pk));
  KVFS_RETURN_IF_ERROR(replication::CheckUserCk(key.ck));
  if (!tree().rules()->IsExact(key.pk, key.ck)) {
    return tree().Get(key.pk, key.ck);
  }
  KVFS_ASSIGN_OR_RETURN(const ExactItem item,
                        ExactItem::Read(shared_.journal->store(), tree(), key));
  return item.Shown();
}

Task<Result<std::optional<client::Item>>> DerivedClient::Get(client::ItemKey key) {
  if (!has_tree()) {
    const Status ready = co_await AwaitTree();
    KVFS_CO_RETURN_IF_ERROR(ready);
  }
  co_return ReadTree([&] { return GetLocked(key); });
}

Task<Result<std::vector<std::optional<client::Item>>>> DerivedClient::GetMany(
    std::vector<client::ItemKey> keys) {
  if (!has_tree()) {
    const Status ready = co_await AwaitTree();
    KVFS_CO_RETURN_IF_ERROR(ready);
  }
  co_return ReadTree([&]() -> Result<std::vector<std::optional<client::Item>>> {
    std::vector<std::optional<client::Item>> items;
    for (const client::ItemKey& key : keys) {
      KVFS_ASSIGN_OR_RETURN(items.emplace_back(), GetLocked(key));
    }
    return items;
  });
}

Task<Result<client::ScanPage>> DerivedClient::Scan(Bytes pk, Bytes begin, Bytes end,
                                                   uint32_t limit) {
  KVFS_CO_RETURN_IF_ERROR(replication::CheckUserPk(pk));
  if (!has_tree()) {
    const Status ready = co_await AwaitTree();
    KVFS_CO_RETURN_IF_ERROR(ready);
  }
  co_return ReadTree([&] { return tree().Scan(pk, begin, end, limit); });
}

Result<bool> DerivedClient::IsKeptUnseen(const client::ChunkDrop& reference) {
  return ReadTree([&] { return replicator_->keeper().MayName(reference); });
}

// ---- Jobs ----

// A job may forget things once its record is settled: no concurrent change can arrive any more.
Task<Result<std::vector<client::WorkItem>>> DerivedClient::DueWork(int64_t now_millis,
                                                                   uint32_t limit) {
  if (!has_tree()) {
    co_return std::vector<client::WorkItem>();
  }
  KVFS_CO_ASSIGN_OR_RETURN(std::vector<client::WorkItem> jobs,
                           ReadTree([&] { return tree().DueWork(now_millis, limit); }));
  const Frontier settled = shared_.progress->Own(Stage::kFloor);
  for (client::WorkItem& job : jobs) {
    job.visits =
        Has(settled, job.dot) ? replication::Visits::kComplete : replication::Visits::kAwaited;
  }
  co_return jobs;
}

Result<int64_t> DerivedClient::NextWorkDue(int64_t after_millis) {
  return has_tree() ? tree().NextWorkDue(after_millis) : after_millis;
}

Task<Result<bool>> DerivedClient::IsWhole(Bytes /*pk*/) {
  co_return has_tree() && shared_.progress->ReachesAll() && !replicator_->IsBehindPeers();
}

// ---- Commits ----

Task<client::CommitResult> DerivedClient::Route(client::Commit* commit) {
  bool is_exact = false;
  for (client::Txn& txn : commit->txns) {
    if (Status checked = replication::CheckTxn(txn); !checked.ok()) {
      co_return CommitWith(std::move(checked));
    }
    if (txn.set_strong.value_or(false)) {
      co_return CommitWith(Status::InvalidArgument("a derived tree has no strong directories"));
    }
    const auto is_lock = [&](const client::Write& write) {
      return tree().rules()->IsExact(txn.pk, write.ck);
    };
    if (commit->txns.size() == 1 && txn.writes.size() == 1 && is_lock(txn.writes.front())) {
      is_exact = true;
    } else {
      std::erase_if(txn.writes, is_lock);  // of a file that is reclaimed; its lease runs out
    }
  }
  if (!has_tree()) {
    if (Status ready = co_await AwaitTree(); !ready.ok()) {
      co_return CommitWith(std::move(ready));
    }
  }
  if (is_exact) {
    co_return co_await SubmitExact(commit);
  }
  co_return co_await SubmitWithChunks(commit);
}

Task<client::CommitResult> DerivedClient::SubmitExact(const client::Commit* commit) {
  const client::Txn& txn = commit->txns.front();
  const client::Write& write = txn.writes.front();
  const client::ItemKey key(txn.pk, write.ck);
  const Result<ExactItem> item =
      ReadTree([&] { return ExactItem::Read(shared_.journal->store(), tree(), key); });
  if (!item.ok()) {
    co_return CommitWith(item.status());
  }
  const std::optional<client::Item> shown = item->Shown();
  if (!txn.asserts.empty() &&
      txn.asserts.front().version != (shown ? shown->version : client::VersionId())) {
    co_return CommitWith(Status::Conflict("a precondition of the transaction failed"));
  }
  client::Commit step;
  step.may_use_reserve = commit->may_use_reserve;
  client::CommitResult result = CommitWith(NoMajorityError());
  if (shared_.progress->ReachesMajority()) {
    step.txns = {item->ToTrunk(write)};
    result = co_await SubmitToTrunk(&step, /*is_strong=*/false);
    (void)co_await IsDueToCut(result.status);  // so that the caller can tell
  }
  if (result.status.code() == Code::kUnavailable) {
    step.txns = {item->ToJournal(write)};
    result = co_await SubmitToJournal(&step);
    result.failed_assert = 0;
  } else if (step.txns = {item->WithoutJournal()};
             result.status.ok() && !step.txns[0].writes.empty()) {
    // The trunk's value includes the journal's. If that stays, the next read finds both again.
    (void)(co_await SubmitToJournal(&step)).status.ok();
  }
  co_return result;
}

}  // namespace kvfs::journal
