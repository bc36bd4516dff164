#include "kvcore/replication/branches/branches.h"

#include <algorithm>
#include <mutex>
#include <utility>

#include "kvcore/env/completion.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/slow_link.h"
#include "kvcore/replication/quorum/ping_loop.h"

namespace kvfs::replication {
namespace {

constexpr size_t kPksAtOnce = 64;
constexpr int kMergeAttempts = 3;
constexpr int64_t kReportEveryMicros = 3'000'000;  // a client waits 5 s for each reply

Status HasMajority() {
  return Status::Unavailable("a quorum is reachable again; retry the request");
}

}  // namespace

// The pushes of one transaction.
struct Branches::Pushes {
  Pushes(size_t its_open, env::Scheduler* scheduler) : open(its_open), over(scheduler) {}
  std::mutex mutex;
  size_t open;  // guarded by mutex
  const env::Completion<bool> over;

  void End() {
    std::lock_guard lock(mutex);
    if (--open == 0) {
      over.Set(true);
    }
  }
};

Branches::Branches(const BranchesOptions& options, const Parts& parts)
    : options_(options), parts_(parts), tasks_(parts.scheduler) {}

uint32_t Branches::PartitionAt(ByteView pk) const {
  return PartitionOf(PlaceOf(pk), options_.partition_bits);
}

std::vector<env::NodeId> Branches::OthersOf(uint32_t partition) const {
  std::vector<env::NodeId> others = parts_.placement->HomesOf(partition);
  std::erase(others, options_.self);
  return others;
}

Task<void> Branches::Close() {
  co_await job_.Stop();
  co_await tasks_.Drain();
}

// ---- degraded requests -------------------------------------------------------

Task<Result<BranchStore::Accepted>> Branches::TakeIn(pb::SubmitRequest request, Realm realm) {
  const uint32_t partition = PartitionAt(request.pk());
  const std::vector<env::NodeId> homes = parts_.placement->HomesOf(partition);
  if (std::find(homes.begin(), homes.end(), options_.self) == homes.end()) {
    co_return Status::Unavailable("this node is not a replica of the partition");
  }
  const bool is_without = co_await parts_.watch->IsWithout(partition);
  if (!is_without) {
    co_return HasMajority();
  }
  uint64_t actor = 0;
  while (actor == 0) {
    actor = parts_.random->Next();
  }
  const versioning::HybridTime time = parts_.hybrid_clock->Now(parts_.clock->WallNanos());
  KVFS_CO_ASSIGN_OR_RETURN(auto taken,
                           co_await parts_.store->Accept(std::move(request), actor, time, realm));
  if (!taken.is_decided) {
    pb::BranchPushRequest push = taken.push;
    co_await PushToAll(std::move(push));
  }
  co_return taken;
}

Task<pb::SubmitReply> Branches::Submit(pb::SubmitRequest request, Realm realm) {
  const Bytes pk = request.pk();
  const uint64_t session = request.op().session();
  std::vector<Bytes> cks;
  for (const pb::Entry& entry : request.entries()) {
    cks.push_back(entry.ck());
  }
  const auto taken = co_await TakeIn(std::move(request), realm);
  if (parts_.changed && taken.ok() && !taken->outcome.conflict && !cks.empty()) {
    parts_.changed(pk, cks, session);
  }
  pb::SubmitReply reply;
  reply.set_degraded(true);
  if (!taken.ok()) {
    SetError(taken.status(), &reply);
    co_return reply;
  }
  reply.set_decided(true);
  reply.mutable_outcome()->set_conflict(taken->outcome.conflict);
  reply.mutable_outcome()->set_failed_assert(taken->outcome.failed_assert);
  reply.mutable_outcome()->set_version_high(taken->outcome.version.high);
  reply.mutable_outcome()->set_version_low(taken->outcome.version.low);
  co_return reply;
}

Task<pb::ReadReply> Branches::Read(pb::ReadRequest request, Realm realm) {
  const bool is_without = co_await parts_.watch->IsWithout(PartitionAt(request.pk()));
  Result<pb::ReadReply> read = HasMajority();
  if (is_without) {
    read = co_await parts_.store->Read(std::move(request), realm);
  }
  if (read.ok()) {
    co_return std::move(*read);
  }
  pb::ReadReply failed;
  failed.set_degraded(true);
  SetError(read.status(), &failed);
  co_return failed;
}

Task<void> Branches::PushToAll(pb::BranchPushRequest push) {
  const std::vector<env::NodeId> others = OthersOf(PartitionAt(push.pk()));
  if (others.empty()) {
    co_return;
  }
  const auto pushes = std::make_shared<Pushes>(others.size(), parts_.scheduler);
  const auto shared = std::make_shared<const pb::BranchPushRequest>(std::move(push));
  for (const env::NodeId home : others) {
    tasks_.Start(PushTo(home, shared, pushes));
  }
  (void)co_await pushes->over.Get();
}

Task<void> Branches::PushTo(env::NodeId home, std::shared_ptr<const pb::BranchPushRequest> push,
                            std::shared_ptr<Pushes> pushes) {
  Bytes body = push->SerializeAsString();
  const auto answer =
      co_await parts_.watch->Call(home, Method::kBranchPush, std::move(body), options_.push_micros);
  const auto reply =
      answer.ok() ? Parse<pb::BranchReply>(*answer) : Result<pb::BranchReply>(answer.status());
  if (reply.ok() && !reply->held()) {
    pb::BranchInstallRequest whole;
    whole.set_pk(push->pk());
    whole.set_sync(push->sync());
    body = whole.SerializeAsString();
    const auto installed = co_await parts_.watch->Call(home, Method::kBranchInstall,
                                                       std::move(body), options_.install_micros);
    (void)installed.ok();  // it has it, or is as good as away
  }
  pushes->End();
}

// ---- afterwards --------------------------------------------------------------

Task<void> Branches::ReportTransfer(Bytes pk, int64_t due,
                                    std::shared_ptr<const env::StopFlag> is_over) {
  while (true) {
    const bool is_running =
        co_await env::SleepUnless(parts_.scheduler, kReportEveryMicros, is_over.get());
    if (!is_running || parts_.clock->MonotonicMicros() > due) {
      co_return;
    }
    ReportSlice(pk);
  }
}

void Branches::ForgetTransfer(const Bytes& pk) {
  const std::lock_guard lock(mutex_);
  transfers_due_.erase(pk);
}

Task<Result<pb::MergeReply>> Branches::MergeSliceAt(env::NodeId home, Bytes pk,
                                                    uint64_t slice_bytes) {
  // The slice travels to the primary, and from there to the other replicas.
  const int64_t transfer_micros = 2 * SlowLinkMicros(slice_bytes);
  const auto is_over = std::make_shared<env::StopFlag>();
  if (transfer_micros > 0) {
    int64_t due = parts_.clock->MonotonicMicros() + transfer_micros;
    {
      const std::lock_guard lock(mutex_);
      due = transfers_due_.try_emplace(pk, due).first->second;
    }
    tasks_.Start(ReportTransfer(pk, due, is_over));
  }
  pb::MergeRequest request;
  request.set_pk(pk);
  request.set_slice_bytes(slice_bytes);
  Bytes body = request.SerializeAsString();
  const auto answer = co_await parts_.watch->Call(home, Method::kMerge, std::move(body),
                                                  options_.merge_micros + transfer_micros);
  is_over->Set();
  if (!answer.ok()) {
    co_return answer.status();
  }
  KVFS_CO_ASSIGN_OR_RETURN(auto reply, Parse<pb::MergeReply>(*answer));
  if (reply.has_more()) {
    ForgetTransfer(pk);
    ReportSlice(pk);
  } else if (reply.merged() && transfer_micros > 0) {
    // The trunk has everything, so clients can use it while this replica catches up.
    const std::lock_guard lock(mutex_);
    transfers_due_[pk] = 0;
  }
  co_return reply;
}

Task<Result<std::pair<env::NodeId, PkState>>> Branches::MergeAtPrimary(Bytes pk) {
  Status last = Status::Unavailable("no replica of the partition was contacted");
  // Each replica that is asked deposes the one before it. After such a loss all holders start again
  // with the first, or they could keep each other from merging for minutes.
  int restarts_left = 8;
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t slice_bytes, parts_.store->SliceBytes(pk));
  const std::vector<env::NodeId> homes = parts_.placement->HomesOf(PartitionAt(pk));
  for (size_t next = 0; next < homes.size();) {
    const env::NodeId home = homes[next++];
    Result<pb::MergeReply> reply = Status::Unavailable("the node is stopping");
    int64_t asked = 0;
    for (bool has_more = true; has_more && !job_.is_stopping();) {
      // Before each call: the reply to the last may have brought the layout that removes this node.
      if (parts_.hides_chunks && parts_.hides_chunks()) {
        co_return Status::Unavailable("this node must hand its chunks to their replicas first");
      }
      asked = parts_.clock->MonotonicMicros();
      reply = co_await MergeSliceAt(home, pk, slice_bytes);
      has_more = reply.ok() && reply->has_more();
    }
    if (!reply.ok()) {
      last = reply.status();
    } else if (reply->merged() && !reply->has_more()) {
      co_return std::pair<env::NodeId, PkState>(home, FromProto(reply->state()));
    } else {
      last = Status::Unavailable(reply->message());
      // A replica that has lost after a long transfer would lose again, to clients that it held up.
      const bool was_quick = parts_.clock->MonotonicMicros() - asked < options_.merge_micros;
      if (reply->code() == static_cast<uint32_t>(Code::kBusy) && was_quick && restarts_left-- > 0) {
        next = 0;
      }
    }
  }
  co_return Status::Unavailable(last.message());
}

Task<Status> Branches::MergeNow(Bytes pk, MergeWait wait) {
  KVFS_CO_ASSIGN_OR_RETURN(const bool holds, parts_.store->Contains(pk));
  if (!holds || job_.is_stopping() || parts_.watch->KnowsOfNone(PartitionAt(pk))) {
    ForgetTransfer(pk);
    co_return co_await TryMerge(std::move(pk));  // which answers at once
  }
  const env::Completion<Status> done(parts_.scheduler);
  bool is_first = false;
  {
    const std::lock_guard lock(mutex_);
    is_first = !merges_.contains(pk);
    merges_[pk].push_back({wait, done});
  }
  if (is_first) {
    tasks_.Start(MergeForWaiters(std::move(pk)));
  }
  co_return co_await done.Get();
}

Task<void> Branches::MergeForWaiters(Bytes pk) {
  const auto is_over = std::make_shared<env::StopFlag>();
  tasks_.Start(PingUntilOver(parts_.watch, parts_.scheduler, OthersOf(PartitionAt(pk)), is_over));
  const Status merged = co_await TryMerge(pk);
  is_over->Set();
  const std::lock_guard lock(mutex_);
  for (const MergeWaiter& waiter : merges_[pk]) {
    // kBusy is reserved for ReportSlice().
    waiter.done.Set(merged.code() == Code::kBusy ? Status::Unavailable(merged.message()) : merged);
  }
  merges_.erase(pk);
  if (merged.ok()) {
    transfers_due_.erase(pk);
  }
}

void Branches::ReportSlice(const Bytes& pk) {
  const std::lock_guard lock(mutex_);
  if (const auto merge = merges_.find(pk); merge != merges_.end()) {
    std::erase_if(merge->second, [](const MergeWaiter& waiter) {
      return waiter.wait == MergeWait::kSlice &&
             waiter.done.Set(Status::Busy("the merge is under way"));
    });
  }
}

Task<Status> Branches::TryMerge(Bytes pk) {
  for (int attempt = 0; attempt < kMergeAttempts; ++attempt) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool holds, parts_.store->Contains(pk));
    if (!holds) {
      co_return Status::Ok();
    }
    if (parts_.watch->KnowsOfNone(PartitionAt(pk))) {
      co_return Status::Unavailable(DescribeNoQuorum(parts_.watch->AbsentFrom(PartitionAt(pk))));
    }
    const bool is_home = parts_.placement->ElectorateOf(PartitionAt(pk)).Includes(options_.self);
    KVFS_CO_ASSIGN_OR_RETURN(const auto merged, co_await MergeAtPrimary(pk));
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_gone,
                             co_await parts_.store->DropMerged(pk, merged.second, is_home));
    if (is_gone) {
      co_return Status::Ok();
    }
    // This home's copy of the trunk is behind, or the branch has grown.
    pb::RepairRequest repair;
    repair.set_pk(pk);
    Bytes body = repair.SerializeAsString();
    const auto repaired = co_await parts_.watch->Call(merged.first, Method::kRepair,
                                                      std::move(body), options_.merge_micros);
    (void)repaired.ok();  // else the next attempt fails too
  }
  co_return Status::Unavailable("the writes accepted without a quorum are not fully merged yet");
}

env::BackgroundJob::Spec Branches::JobSpec() {
  return {.kind = {"branch-merge", "merge writes accepted without a quorum"},
          .pass = [this] { return MergeAll(); },
          .pause_micros = options_.merge_every_micros};
}

Task<env::PassResult> Branches::MergeAll() {
  Bytes after;
  Status worst;
  while (!job_.is_stopping()) {
    const auto pks = parts_.store->List(after, kPksAtOnce);
    env::KeepWorst(&worst, pks.status());
    if (!pks.ok() || pks->empty()) {
      break;
    }
    after = pks->back();
    for (size_t next = 0; next < pks->size();) {
      std::vector<Task<Status>> merges;
      for (; next < pks->size() && merges.size() < options_.merges_at_once; ++next) {
        Bytes pk = (*pks)[next];
        merges.push_back(MergeNow(std::move(pk)));
      }
      for (Task<Status>& merge : merges) {
        const Status merged = co_await merge;
        env::KeepWorst(&worst, merged);
      }
    }
  }
  KVFS_CO_RETURN_IF_ERROR(worst);
  co_return after.empty() ? env::PassEnd::kNoWork : env::PassEnd::kChecked;
}

}  // namespace kvfs::replication
