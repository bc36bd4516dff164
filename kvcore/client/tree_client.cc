#include "kvcore/client/tree_client.h"

#include <algorithm>

#include "kvcore/chunks/replica/chunk_home.h"
#include "kvcore/env/task_set.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"

namespace kvfs::client {
namespace pb = replication::pb;

namespace {

using replication::Level;
using replication::Method;

// The key under which the log lists the records that were seen.
constexpr char kSeenPk[] = "seen";
constexpr int64_t kAskAgainMicros = 50'000;
constexpr int64_t kRefuseStrongMicros = 5'000'000;
// A request must fit into one message, and should not block a slow link.
constexpr size_t kChunkBytesPerRequest = 4U << 20;

Status MalformedReply() {
  return Status::InvalidArgument("invalid message from a peer: malformed reply about the tree");
}

Result<std::optional<Item>> ItemOfEntry(Bytes ck, const replication::pb::Entry& entry) {
  if (entry.value().empty()) {
    return std::optional<Item>();
  }
  KVFS_ASSIGN_OR_RETURN(versioning::VersionedValue value, versioning::Decode(entry.value()));
  const VersionId version = versioning::IdOf(value);
  return std::optional(
      Item{.ck = std::move(ck), .version = version, .siblings = std::move(value.siblings)});
}

void FillChunk(const ChunkId& id, const ChunkRef& ref, pb::TreeCommitRequest::Chunk* chunk) {
  chunk->set_id(Bytes(AsBytes(id)));
  *chunk->mutable_ref() = replication::ToProto(ref);
}

bool MayHelpToAskAnother(const Status& status) {
  return status.code() == Code::kUnavailable || status.code() == Code::kBusy ||
         status.code() == Code::kOutcomeUnknown || status.code() == Code::kIoError ||
         status.code() == Code::kCorruption;
}

}  // namespace

// ---- The session ----

Status TreeClient::Start(SessionLog log) {
  KVFS_ASSIGN_OR_RETURN(const std::vector<SessionRecord> records, log.Load());
  for (const SessionRecord& record : records) {
    NoteSeen({{record.write.session, record.write.sequence}});
  }
  const std::lock_guard lock(mutex_);
  log_.emplace(std::move(log));
  return Status::Ok();
}

replication::BranchCounts TreeClient::seen() const {
  const std::lock_guard lock(mutex_);
  return seen_;
}

void TreeClient::NoteSeen(const replication::BranchCounts& records) {
  const std::lock_guard lock(mutex_);
  replication::JoinInto(&seen_, records);
}

// Only records that no majority may hold need the log: any later majority has the others.
Status TreeClient::Take(const pb::TreeService& served) {
  constexpr size_t kMaxLogged = 4096;
  const std::lock_guard lock(mutex_);
  for (const replication::pb::BranchCount& settled : served.settled()) {
    if (replication::CountOf(seen_, settled.actor()) == settled.count()) {
      seen_.erase(settled.actor());
    }
  }
  std::vector<SessionRecord> news;
  const bool rewrites = log_.has_value() && (log_->records() == 0 || log_->records() > kMaxLogged);
  for (const replication::pb::BranchCount& record : served.seen()) {
    uint64_t& count = seen_[record.actor()];
    if (count < record.count() || rewrites) {
      count = std::max(count, record.count());
      news.push_back({.pk = kSeenPk, .holder = 1, .write = {record.actor(), count}});
    }
  }
  if (!log_.has_value() || (!served.is_degraded() && log_->records() == 0)) {
    return Status::Ok();
  }
  if (!served.is_degraded()) {
    return requests_ > 1 ? Status::Ok() : log_->Rewrite({});
  }
  if (rewrites && !news.empty()) {
    return log_->Rewrite(news);
  }
  for (const SessionRecord& record : news) {
    KVFS_RETURN_IF_ERROR(log_->Append(record));
  }
  return Status::Ok();
}

Status TreeClient::Sync() {
  std::unique_lock lock(mutex_);
  if (!log_.has_value() || log_->records() == 0) {
    return Status::Ok();
  }
  const SessionLog::SyncJob job = log_->PrepareSync();
  lock.unlock();
  return job.Run();
}

Task<void> TreeClient::Close() {
  constexpr int64_t kFarewellMicros = 500'000;
  if (!has_committed_) {
    co_return;
  }
  pb::TreeCommitRequest request;
  request.mutable_op()->set_session(parts_.ops->session());
  request.set_finished(UINT64_MAX);
  request.set_may_use_reserve(true);
  const Demand demand{.timeout_micros = kFarewellMicros};
  // Otherwise one small item stays, as after a crash.
  (void)(co_await Ask<pb::TreeCommitReply>(Method::kTreeCommit, std::move(request), demand)).ok();
}

// ---- Asking ----

// All clients prefer the same member, where their commits queue instead of colliding.
std::vector<env::NodeId> TreeClient::Members() const {
  std::vector<env::NodeId> members = parts_.peers->HomesOf(0);
  std::stable_partition(members.begin(), members.end(),
                        [this](env::NodeId node) { return !parts_.peers->IsThin(node); });
  const env::NodeId slow = slow_member_;
  std::stable_partition(members.begin(), members.end(),
                        [slow](env::NodeId node) { return node != slow; });
  return members;
}

template <typename Reply, typename Request>
Task<Result<Reply>> TreeClient::AskOne(env::NodeId member, Method method, Request* request,
                                       int64_t deadline) {
  request->mutable_terms()->clear_seen();
  replication::ToProto(seen(), request->mutable_terms()->mutable_seen());
  Bytes body = request->SerializeAsString();
  const int64_t began = parts_.clock->MonotonicMicros();
  const int64_t left = std::max(deadline - began, kAskAgainMicros);
  ++requests_;
  const Result<Bytes> answer = co_await parts_.peers->Call(member, method, std::move(body), left);
  Reply reply;
  Status status = answer.status();
  if (answer.ok()) {
    status = !reply.ParseFromString(*answer)   ? MalformedReply()
             : reply.served().lacks_majority() ? Status::Ok()
                                               : Take(reply.served());
  }
  --requests_;
  if (!status.ok() && parts_.clock->MonotonicMicros() - began >= options_.timeout_micros / 4) {
    slow_member_ = member;
  }
  KVFS_CO_RETURN_IF_ERROR(status);
  co_return reply;
}

template <typename Reply, typename Request>
Task<Result<Reply>> TreeClient::Ask(Method method, Request request, Demand demand) {
  const int64_t began = parts_.clock->MonotonicMicros();
  const int64_t deadline = began + demand.timeout_micros;
  request.mutable_terms()->set_level(static_cast<uint32_t>(demand.level));
  Status failure = Status::Unavailable("the cluster has no member");
  bool may_have_happened = false;
  for (bool is_over = false; !is_over;) {
    // Each member that has no majority is asked a second time, after all others.
    std::vector<env::NodeId> members = Members();
    const size_t first_round = members.size();
    bool lacks_majority = false;
    for (size_t i = 0; i < members.size(); ++i) {
      request.mutable_terms()->set_is_degraded(i >= first_round);
      Result<Reply> reply = co_await AskOne<Reply>(members[i], method, &request, deadline);
      if (reply.ok() && reply->served().lacks_majority()) {
        lacks_majority = true;
        failure = Status::Unavailable("no majority of the replicas is reachable");
        if (demand.may_degrade && i < first_round) {
          members.push_back(members[i]);
        }
      } else if (reply.ok() || !MayHelpToAskAnother(reply.status())) {
        co_return reply;
      } else {
        failure = reply.status();
        may_have_happened |= failure.code() != Code::kUnavailable && failure.code() != Code::kBusy;
      }
    }
    const int64_t now = parts_.clock->MonotonicMicros();
    is_over = now >= deadline || (lacks_majority && now >= began + kRefuseStrongMicros);
    co_await env::SleepFor(parts_.scheduler, is_over ? 0 : kAskAgainMicros);
  }
  const bool is_unknown = may_have_happened && method == Method::kTreeCommit;
  co_return Status(is_unknown ? Code::kOutcomeUnknown : Code::kUnavailable, failure.message());
}

// ---- Reads ----

Task<Result<pb::TreeReadReply>> TreeClient::Read(pb::TreeReadRequest request, Level level) {
  return Ask<pb::TreeReadReply>(Method::kTreeRead, std::move(request),
                                {.level = level,
                                 .may_degrade = options_.available && !IsWide(level),
                                 .timeout_micros = options_.timeout_micros});
}

Task<Result<std::vector<std::optional<Item>>>> TreeClient::Get(std::vector<ItemKey> keys,
                                                               Level level) {
  pb::TreeReadRequest request;
  for (const ItemKey& key : keys) {
    pb::TreeReadRequest::Key* const added = request.add_keys();
    added->set_pk(key.pk);
    added->set_ck(key.ck);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto reply, co_await Read(std::move(request), level));
  if (static_cast<size_t>(reply.items_size()) != keys.size()) {
    co_return MalformedReply();
  }
  std::vector<std::optional<Item>> items;
  for (const replication::pb::Entry& entry : reply.items()) {
    Bytes ck = std::move(keys[items.size()].ck);
    KVFS_CO_ASSIGN_OR_RETURN(items.emplace_back(), ItemOfEntry(std::move(ck), entry));
  }
  co_return items;
}

Task<Result<ScanPage>> TreeClient::Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit,
                                        Level level) {
  pb::TreeReadRequest request;
  request.mutable_scan()->set_pk(std::move(pk));
  replication::pb::Range* const range = request.mutable_scan()->mutable_range();
  range->set_begin(std::move(begin));
  range->set_end(std::move(end));
  range->set_limit(limit);
  KVFS_CO_ASSIGN_OR_RETURN(const auto reply, co_await Read(std::move(request), level));
  ScanPage page;
  page.more = reply.more();
  for (const replication::pb::Entry& entry : reply.items()) {
    KVFS_CO_ASSIGN_OR_RETURN(std::optional<Item> item, ItemOfEntry(entry.ck(), entry));
    if (!item.has_value()) {
      co_return MalformedReply();
    }
    page.items.push_back(std::move(*item));
  }
  co_return page;
}

Task<Result<std::vector<WorkItem>>> TreeClient::DueWork(int64_t now_millis, uint32_t limit) {
  pb::TreeReadRequest request;
  request.mutable_jobs()->set_now_millis(now_millis);
  request.mutable_jobs()->set_limit(limit);
  KVFS_CO_ASSIGN_OR_RETURN(const auto reply, co_await Read(std::move(request), Level::kOne));
  std::vector<WorkItem> jobs;
  for (const pb::TreeReadReply::Job& job : reply.jobs()) {
    KVFS_CO_ASSIGN_OR_RETURN(WorkKey key, replication::DecodeWorkCk(job.ck()));
    jobs.push_back({.key = std::move(key),
                    .value = job.value(),
                    .visits = job.is_settled() ? replication::Visits::kComplete
                                               : replication::Visits::kAwaited});
  }
  co_return jobs;
}

Task<Result<bool>> TreeClient::IsWhole() {
  pb::TreeReadRequest request;
  request.set_asks_if_whole(true);
  const auto reply = co_await Read(std::move(request), Level::kOne);
  co_return reply.ok() && reply->is_whole();
}

Task<Result<Bytes>> TreeClient::AskHistory(env::NodeId node, Bytes question) {
  pb::TreeReadRequest request;
  request.set_history(std::move(question));
  const int64_t deadline = parts_.clock->MonotonicMicros() + options_.timeout_micros;
  auto asking = node != 0 ? AskOne<pb::TreeReadReply>(node, Method::kTreeRead, &request, deadline)
                          : Read(request, Level::kOne);
  KVFS_CO_ASSIGN_OR_RETURN(pb::TreeReadReply reply, co_await asking);
  co_return std::move(*reply.mutable_history());
}

// ---- Commits ----

Task<Result<pb::TreeCommitReply>> TreeClient::Send(pb::TreeCommitRequest request,
                                                   const Commit* commit) {
  const OpId op = parts_.ops->Begin();
  request.mutable_op()->set_session(op.session);
  request.mutable_op()->set_sequence(op.sequence);
  request.set_finished(parts_.ops->Watermark());
  request.set_sync(commit->sync);
  request.set_may_use_reserve(commit->may_use_reserve);
  has_committed_ = true;
  const Demand demand{.level = std::max(options_.write_level, Level::kQuorum),
                      .may_degrade = options_.available && !options_.refuses_changes &&
                                     !commit->needs_majority && !IsWide(options_.write_level),
                      .timeout_micros = options_.timeout_micros};
  auto reply = co_await Ask<pb::TreeCommitReply>(Method::kTreeCommit, std::move(request), demand);
  parts_.ops->Finish(op.sequence);
  co_return reply;
}

Task<CommitResult> TreeClient::Submit(const Commit* commit) {
  CommitResult result;
  pb::TreeCommitRequest request;
  pb::TreeCommitRequest ahead;  // chunks that go in a request of their own
  size_t ahead_bytes = 0;
  for (const ChunkPut& put : commit->chunks) {
    FillChunk(put.id, put.ref, request.add_puts());
    if (!put.data.has_value()) {
      continue;
    }
    if (ahead_bytes >= kChunkBytesPerRequest) {
      const auto sent = co_await Send(std::exchange(ahead, {}), commit);
      if (result.status = sent.status(); !sent.ok()) {
        co_return result;
      }
      ahead_bytes = 0;
    }
    (*ahead.add_puts() = *request.puts().rbegin()).set_data(Bytes(*put.data));
    ahead_bytes += put.data->size();
  }
  for (pb::TreeCommitRequest::Chunk& last : *ahead.mutable_puts()) {
    const auto is_it = [&](const pb::TreeCommitRequest::Chunk& put) {
      return put.id() == last.id();
    };
    std::ranges::find_if(*request.mutable_puts(), is_it)
        ->mutable_data()
        ->swap(*last.mutable_data());
  }
  for (const ChunkDrop& drop : commit->drops) {
    FillChunk(drop.id, drop.ref, request.add_drops());
  }
  for (const Txn& txn : commit->txns) {
    request.add_txns(
        replication::ToProto(txn, {parts_.ops->session(), 0}, 1, false).SerializeAsString());
  }

  const Result<pb::TreeCommitReply> reply = co_await Send(std::move(request), commit);
  if (result.status = reply.status(); !reply.ok()) {
    co_return result;
  }
  result.degraded = reply->served().is_degraded();
  for (const replication::pb::Outcome& outcome : reply->outcomes()) {
    if (outcome.conflict() && result.versions.size() < commit->txns.size()) {
      result.status = Status::Conflict("a precondition of the transaction failed");
      result.failed_txn = std::exchange(result.versions, {}).size();
      result.failed_assert = outcome.failed_assert();
      co_return result;
    }
    result.versions.push_back({outcome.version_high(), outcome.version_low()});
  }
  if (result.versions.size() != commit->txns.size()) {
    result.status = Status(Code::kOutcomeUnknown, MalformedReply().message());
  }
  co_return result;
}

}  // namespace kvfs::client
