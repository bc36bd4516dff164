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

// ---- Where a call is served ----

Task<void> DerivedClient::AwaitConversion() {
  const std::function<bool()> is_over = [this] { return !replicator_->is_converting(); };
  (void)co_await shared_.changed->Await(is_over, env::kUntilWoken);
}

bool DerivedClient::IsAtHand(ByteView pk) const {
  if (!has_tree() || may_be_behind_) {
    return false;
  }
  const Result<bool> is_strong = shared_.journal->IsStrong(pk);
  return is_strong.ok() && !*is_strong;
}

Task<Result<client::TreeClient*>> DerivedClient::FindServer() {
  client::TreeClient* const server = cluster_->tree();
  if (!has_tree()) {
    env::Wake(shared_.jobs);
    may_be_behind_ = true;
    const Journal::Extent extent = shared_.journal->extent();
    server->NoteSeen(Ahead(extent.applied, extent.floor));
    co_return server;
  }
  if (may_be_behind_) {
    const bool is_idle = server->is_idle();
    const Frontier seen = server->seen();
    const std::function<bool()> has_seen = [&] { return shared_.journal->HasApplied(seen); };
    const bool is_current =
        co_await shared_.changed->Await(has_seen, options_.cluster.timeout_micros);
    if (!is_current) {
      co_return NoTreeError();
    }
    may_be_behind_ = !is_idle;
  }
  co_return nullptr;
}

Task<Status> DerivedClient::ConfirmIfStrong(Bytes pk) {
  KVFS_CO_RETURN_IF_ERROR(replication::CheckUserPk(pk));
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_strong, shared_.journal->IsStrong(pk));
  const Attempt confirm = [this]() -> Task<Status> {
    co_return (co_await exact_.Confirm(Deadline())).status();
  };
  if (!is_strong) {
    co_return Status::Ok();
  }
  co_return co_await WithMajority(confirm);
}

// ---- Reads ----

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

Result<std::vector<std::optional<client::Item>>> DerivedClient::ReadItems(
    const std::vector<client::ItemKey>& keys) {
  return ReadTree([&]() -> Result<std::vector<std::optional<client::Item>>> {
    std::vector<std::optional<client::Item>> items;
    for (const client::ItemKey& key : keys) {
      KVFS_ASSIGN_OR_RETURN(items.emplace_back(), GetLocked(key));
    }
    return items;
  });
}

Result<client::ScanPage> DerivedClient::ReadRange(ByteView pk, ByteView begin, ByteView end,
                                                  uint32_t limit) {
  KVFS_RETURN_IF_ERROR(replication::CheckUserPk(pk));
  return ReadTree([&] { return tree().Scan(pk, begin, end, limit); });
}

Task<Result<std::optional<client::Item>>> DerivedClient::Get(client::ItemKey key) {
  if (IsAtHand(key.pk)) {
    co_return ReadTree([&] { return GetLocked(key); });
  }
  std::vector<client::ItemKey> keys;
  keys.push_back(std::move(key));
  KVFS_CO_ASSIGN_OR_RETURN(auto items, co_await GetMany(std::move(keys)));
  co_return std::move(items[0]);
}

Task<Result<std::vector<std::optional<client::Item>>>> DerivedClient::GetMany(
    std::vector<client::ItemKey> keys) {
  if (!derives_tree()) {
    auto items = co_await LocalFirstClient::GetMany(keys);
    if (!items.ok()) {
      co_await AwaitConversion();
    }
    if (!derives_tree()) {
      co_return items;
    }
  }
  const auto is_at_hand = [this](const client::ItemKey& key) { return IsAtHand(key.pk); };
  if (std::ranges::all_of(keys, is_at_hand)) {
    co_return ReadItems(keys);
  }
  KVFS_CO_ASSIGN_OR_RETURN(client::TreeClient* const server, co_await FindServer());
  if (server != nullptr) {
    co_return co_await server->Get(std::move(keys), client::Level::kQuorum);
  }
  if (const auto other = std::ranges::find_if_not(keys, is_at_hand); other != keys.end()) {
    const Status confirmed = co_await ConfirmIfStrong(other->pk);
    KVFS_CO_RETURN_IF_ERROR(confirmed);
  }
  co_return ReadItems(keys);
}

Task<Result<client::ScanPage>> DerivedClient::Scan(Bytes pk, Bytes begin, Bytes end,
                                                   uint32_t limit) {
  if (!derives_tree()) {
    auto page = co_await LocalFirstClient::Scan(pk, begin, end, limit);
    if (!page.ok()) {
      co_await AwaitConversion();
    }
    if (!derives_tree()) {
      co_return page;
    }
  }
  if (!IsAtHand(pk)) {
    KVFS_CO_ASSIGN_OR_RETURN(client::TreeClient* const server, co_await FindServer());
    if (server != nullptr) {
      co_return co_await server->Scan(pk, begin, end, limit, client::Level::kQuorum);
    }
    const Status confirmed = co_await ConfirmIfStrong(pk);
    KVFS_CO_RETURN_IF_ERROR(confirmed);
  }
  co_return ReadRange(pk, begin, end, limit);
}

Result<bool> DerivedClient::IsKeptUnseen(const client::ChunkDrop& reference) {
  if (!has_tree()) {
    return false;  // each member checks a drop against its own contents
  }
  return ReadTree([&] { return replicator_->keeper().MayName(reference); });
}

// Only the locks of a key can be behind a majority's decision.
Task<Status> DerivedClient::Refresh(Bytes pk) {
  co_await AwaitConversion();
  if (derives_tree() && !has_tree()) {
    co_return Status::Ok();
  }
  Bytes refreshed = derives_tree() ? LocksPkOf(pk) : pk;
  co_return co_await LocalFirstClient::Refresh(std::move(refreshed));
}

// ---- Jobs ----

// A job may forget things once its record is settled: no concurrent change can arrive any more.
Task<Result<std::vector<client::WorkItem>>> DerivedClient::DueWork(int64_t now_millis,
                                                                   uint32_t limit) {
  if (!derives_tree()) {
    co_return co_await LocalFirstClient::DueWork(now_millis, limit);
  }
  if (!has_tree()) {
    co_return co_await cluster_->tree()->DueWork(now_millis, limit);
  }
  const bool awaits_bases = shared_.awaits_bases();
  const Frontier settled = shared_.progress->Own(Stage::kFloor);
  KVFS_CO_ASSIGN_OR_RETURN(std::vector<client::WorkItem> jobs,
                           ReadTree([&] { return tree().DueWork(now_millis, limit); }));
  const Frontier applied = shared_.journal->extent().applied;
  for (client::WorkItem& job : jobs) {
    const bool is_of_trunk = CountOf(applied, job.dot.epoch) == 0;
    job.visits = !awaits_bases && (is_of_trunk || Has(settled, job.dot))
                     ? replication::Visits::kComplete
                     : replication::Visits::kAwaited;
  }
  co_return jobs;
}

Task<Result<std::vector<client::WorkItem>>> DerivedClient::RunnableJobs(int64_t now_millis,
                                                                        uint32_t limit) {
  if (!derives_tree()) {
    co_return co_await LocalFirstClient::RunnableJobs(now_millis, limit);
  }
  if (!has_tree() && !is_remote()) {
    co_return std::vector<client::WorkItem>();
  }
  co_return co_await DueWork(now_millis, limit);
}

Result<int64_t> DerivedClient::NextWorkDue(int64_t after_millis) {
  if (!derives_tree()) {
    return LocalFirstClient::NextWorkDue(after_millis);
  }
  return has_tree() ? tree().NextWorkDue(after_millis) : after_millis;
}

Task<Result<bool>> DerivedClient::IsWhole(Bytes pk) {
  if (!derives_tree()) {
    co_return co_await LocalFirstClient::IsWhole(std::move(pk));
  }
  if (!has_tree()) {
    co_return co_await cluster_->tree()->IsWhole();
  }
  const Progress& progress = *shared_.progress;
  if (!progress.ReachesAll()) {
    co_return false;
  }
  const int64_t deadline = shared_.Now() + options_.cluster.merge_micros;
  const Status caught_up = co_await replicator_->CatchUp(deadline);
  const Frontier records = shared_.journal->extent().applied;
  const std::function<bool()> is_shared = [&] {
    return !shared_.awaits_bases() && progress.AllReachableHold(records);
  };
  const bool is_held = co_await shared_.changed->Await(is_shared, deadline - shared_.Now());
  co_return caught_up.ok() && is_held&& progress.ReachesAll();
}

// ---- Commits ----

Task<client::CommitResult> DerivedClient::Route(client::Commit* commit) {
  if (!derives_tree()) {
    co_await AwaitConversion();
  }
  if (!derives_tree()) {
    client::CommitResult result = co_await LocalFirstClient::Route(commit);
    // The trunk refuses a commit once any node has begun to convert.
    if (result.status.code() == Code::kInvalidArgument) {
      co_await AwaitConversion();
    }
    if (!derives_tree() || result.status.code() != Code::kInvalidArgument) {
      co_return result;
    }
  }
  if (!has_tree() || may_be_behind_) {
    const Result<client::TreeClient*> server = co_await FindServer();
    if (!server.ok()) {
      co_return CommitWith(server.status());
    }
    if (*server != nullptr) {
      unsent_.Clear();
      co_return co_await (*server)->Submit(commit);
    }
  }
  co_return co_await SubmitAs(commit, {}, Order::kExactIfStrong);
}

Task<client::CommitResult> DerivedClient::SubmitAs(client::Commit* commit, Author author,
                                                   Order order) {
  bool is_exact = order == Order::kExact;
  for (client::Txn& txn : commit->txns) {
    const Status checked = replication::CheckTxn(txn);
    const Result<bool> is_strong = checked.ok() ? shared_.journal->IsStrong(txn.pk) : checked;
    if (!is_strong.ok()) {
      co_return CommitWith(is_strong.status());
    }
    is_exact |= *is_strong || txn.set_strong.has_value();
    const auto is_lock = [&](const client::Write& write) {
      return tree().rules()->IsExact(txn.pk, write.ck);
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
Task<client::CommitResult> DerivedClient::SubmitExact(client::Commit* commit, Author author,
                                                      Order order) {
  unsent_.Clear();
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
  const Attempt decide = [&]() -> Task<Status> {
    if (step.txns.empty() && step.drops.empty()) {
      co_return co_await exact_.Publish(Deadline());
    }
    result = co_await exact_.Commit(&step, author, Deadline());
    co_return result.status;
  };
  if (result.status.ok()) {
    Task<Status> deciding = order == Order::kExact ? decide() : WithMajority(decide);
    Status status = co_await deciding;
    result.status = std::move(status);
  }
  co_return result;
}

Task<client::CommitResult> DerivedClient::SubmitLock(const client::Commit* commit, Author author,
                                                     Order order) {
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
  if (result.status.code() == Code::kUnavailable && order != Order::kExact) {
    step.txns = {item->ToJournal(write)};
    result = co_await SubmitToJournal(&step, MissingChunks::kFail, author);
    result.failed_assert = 0;
  } else if (step.txns = {item->WithoutJournal()};
             result.status.ok() && !step.txns[0].writes.empty()) {
    // The trunk's value includes the journal's. If that stays, the next read finds both again.
    (void)(co_await SubmitToJournal(&step, MissingChunks::kFail, author)).status.ok();
  }
  co_return result;
}

}  // namespace kvfs::journal
