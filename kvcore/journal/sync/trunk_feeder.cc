#include "kvcore/journal/sync/trunk_feeder.h"

#include <algorithm>
#include <cassert>
#include <map>
#include <set>

#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/journal/log/record_merge.h"
#include "kvcore/model/job_messages.h"

namespace kvfs::journal {
namespace {

// Merging waits for a pause in the writing, up to a limit: it competes with the writer for the
// processor, and a file that is rewritten meanwhile is merged only once.
constexpr int64_t kQuietMicros = 300'000;
constexpr int64_t kMaxDelayMicros = 3'000'000;
constexpr int64_t kTakeOverMicros = 5'000'000;  // times the node's rank
constexpr int64_t kFeederIdleMicros = 10'000'000;

constexpr uint64_t kFeedBatchBytes = 8U << 20;
constexpr size_t kFeedBatchKeys = 512;
constexpr uint64_t kMergeTxnBytes = 512U << 10;
constexpr size_t kConcurrentMerges = 64;
constexpr int64_t kMergeCallMicros = 10'000'000;
constexpr int64_t kAwaitRecordsMicros = 1'000'000;

}  // namespace

Frontier TrunkFeeder::Feedable() {
  const Progress& progress = *shared_.progress;
  const Frontier held = progress.HeldByMajority();
  const Frontier followed = progress.HeldByFollowers();
  const bool is_overdue = follower_lag_.Observe(held, followed, shared_.Now()).has_value();
  return Ahead(is_overdue ? held : Meet(held, followed), progress.Own(Stage::kMerged));
}

Task<void> TrunkFeeder::Run() {
  const Progress& progress = *shared_.progress;
  const std::function<bool()> has_work = [&] {
    return shared_.journal->tree() != nullptr || (shared_.is_member() && !Feedable().empty());
  };
  const env::Job job(shared_.jobs, kMergeJob);
  while (!shared_.is_closing() && shared_.journal->tree() == nullptr) {
    if (Ahead(progress.HeldByMajority(), progress.Own(Stage::kMerged)).empty()) {
      job.ReportIdle();
      co_await shared_.AwaitEvent(env::kUntilWoken);
    }
    const bool is_due = co_await shared_.changed->Await(has_work, kFeederIdleMicros);
    if (!is_due || shared_.journal->tree() != nullptr) {
      continue;
    }
    const std::vector<env::NodeId> members = progress.ReachableMembers();
    if (const auto rank = std::ranges::find(members, shared_.self()) - members.begin(); rank > 0) {
      const Frontier before = progress.Own(Stage::kMerged);
      const std::function<bool()> need_not = [&] {
        return progress.Own(Stage::kMerged) != before || progress.ReachableMembers() != members;
      };
      const bool is_spared = co_await shared_.changed->Await(need_not, rank * kTakeOverMicros);
      if (is_spared) {
        job.ReportIdle();
        continue;
      }
    }
    Frontier target;
    for (int64_t waited = 0; waited < kMaxDelayMicros && target != Feedable();
         waited += kQuietMicros) {
      target = Feedable();
      (void)co_await shared_.Sleep(kQuietMicros);
    }
    target = Feedable();
    Status fed;
    while (fed.ok() && !shared_.is_closing() && !CoversAll(progress.Own(Stage::kMerged), target)) {
      fed = co_await FeedBatch(target);
      job.Report(fed, kQuietMicros);
    }
    if (!fed.ok()) {
      co_await shared_.AwaitEvent(job.Patience());
    }
  }
  job.ReportIdle();
}

Task<Status> TrunkFeeder::FeedBatch(Frontier target) {
  if (shared_.journal->tree() != nullptr) {
    co_return Status::Unavailable("the tree is derived now");
  }
  assert(shared_.progress->Holds(shared_.self(), target) && "only durable records are merged");
  Frontier upto;
  std::set<Bytes> pks;
  {
    RecordCursor cursor(shared_.journal->store(), shared_.progress->Own(Stage::kMerged), target);
    for (uint64_t bytes = 0; bytes < kFeedBatchBytes && pks.size() < kFeedBatchKeys;) {
      KVFS_CO_ASSIGN_OR_RETURN(const std::optional<pb::Record> record, cursor.Next());
      if (!record.has_value()) {
        upto = target;
        break;
      }
      for (const pb::KeyChange& key : record->keys()) {
        pks.insert(key.pk());
      }
      Raise(&upto, record->actor(), record->counter());
      bytes += record->ByteSizeLong();
    }
  }
  std::vector<Bytes> keys(pks.begin(), pks.end());
  const Status merged = co_await Merge(std::move(keys), upto, /*prefer_holders=*/true);
  if (merged.ok()) {
    shared_.progress->Advance(Stage::kMerged, upto);
  }
  co_return merged;
}

std::vector<env::NodeId> TrunkFeeder::PrimariesAmong(const std::vector<env::NodeId>& nodes,
                                                     ByteView pk) const {
  std::vector<env::NodeId> replicas = shared_.progress->HubsFirst(shared_.members->ReplicasOf(pk));
  std::erase_if(replicas, [&](env::NodeId node) { return std::ranges::count(nodes, node) == 0; });
  return replicas;
}

Task<Status> TrunkFeeder::Merge(std::vector<Bytes> pks, Frontier upto, bool prefer_holders) {
  const std::vector<env::NodeId> reachable = shared_.progress->ReachableMembers();
  std::set<env::NodeId> holders;
  for (const env::NodeId node : reachable) {
    if (!prefer_holders || shared_.progress->Holds(node, upto)) {
      holders.insert(node);
    }
  }
  Status cause;
  for (size_t turn = 0; !pks.empty(); ++turn) {
    std::map<env::NodeId, std::vector<Bytes>> by_node;
    for (Bytes& pk : pks) {
      std::vector<env::NodeId> replicas = PrimariesAmong(reachable, pk);
      std::stable_partition(replicas.begin(), replicas.end(),
                            [&](env::NodeId node) { return holders.contains(node); });
      if (turn >= replicas.size() || shared_.is_closing()) {
        co_return Status::Unavailable("no replica could merge the journal" +
                                      (cause.ok() ? "" : ": " + cause.message()));
      }
      by_node[replicas[turn]].push_back(std::move(pk));
    }
    std::vector<Task<Unmerged>> calls;
    calls.reserve(by_node.size());
    for (auto& [node, its_pks] : by_node) {
      calls.push_back(MergeAt(node, std::move(its_pks), &upto));
    }
    pks.clear();
    for (auto& call : calls) {
      const Unmerged left = co_await call;
      pks.insert(pks.end(), left.pks.begin(), left.pks.end());
      env::KeepWorst(&cause, left.cause);
    }
  }
  co_return Status::Ok();
}

Task<TrunkFeeder::Unmerged> TrunkFeeder::MergeAt(env::NodeId node, std::vector<Bytes> pks,
                                                 const Frontier* upto) {
  pb::MergeRequest request;
  replication::ToProto(upto->ToCounts(), request.mutable_upto());
  request.mutable_pks()->Add(pks.begin(), pks.end());
  Bytes body = request.SerializeAsString();
  const Result<Bytes> answer = co_await shared_.peers->Call(
      node, replication::Method::kJournalMerge, std::move(body), kMergeCallMicros);
  const auto reply = ParseMessage<pb::MergeReply>(answer);
  Unmerged left;
  left.cause = reply.ok() ? replication::StatusFromWire(reply->error_code(), reply->error())
                          : reply.status();
  left.cause = left.cause.Annotate("node " + std::to_string(node));
  if (!reply.ok() || reply->merged_size() != request.pks_size()) {
    left.pks = std::move(pks);
    co_return left;
  }
  for (int i = 0; i < request.pks_size(); ++i) {
    if (!reply->merged(i)) {
      left.pks.push_back(request.pks(i));
    }
  }
  co_return left;
}

Task<Result<pb::MergeReply>> TrunkFeeder::ServeMerge(pb::MergeRequest request) {
  for (const Bytes& pk : request.pks()) {
    KVFS_CO_RETURN_IF_ERROR(replication::CheckUserPk(pk));
  }
  const Frontier upto = replication::FromProto(request.upto());
  const std::function<bool()> has_records = [&] { return shared_.journal->HasApplied(upto); };
  const bool is_ready = co_await shared_.changed->Await(has_records, kAwaitRecordsMicros);
  if (!is_ready) {
    co_return Status::Unavailable("this node does not have the journal records yet");
  }
  std::vector<Status> outcomes(static_cast<size_t>(request.pks_size()));
  const std::function<Task<Status>(size_t)> merge = [&](size_t i) -> Task<Status> {
    outcomes[i] = co_await MergeHere(request.pks(static_cast<int>(i)), &upto);
    co_return Status::Ok();  // the other keys may still merge
  };
  Status worst = co_await ForEachConcurrently(outcomes.size(), kConcurrentMerges, merge);
  pb::MergeReply reply;
  for (const Status& outcome : outcomes) {
    reply.add_merged(outcome.ok());
    env::KeepWorst(&worst, outcome);
  }
  reply.set_error_code(static_cast<uint32_t>(worst.code()));
  reply.set_error(worst.message());
  co_return reply;
}

Task<Status> TrunkFeeder::MergeHere(Bytes pk, const Frontier* upto) {
  bool is_complete = false;
  const replication::MergePlanner plan =
      [&](const replication::MergeContext& context) -> Result<replication::MergePlan> {
    if (shared_.journal->tree() != nullptr) {
      return Status::Unavailable("the tree is derived now");
    }
    return PlanRecordMerge(shared_.journal->store(), pk, *upto, kMergeTxnBytes, context,
                           &is_complete);
  };
  while (!is_complete) {
    const auto merged = co_await primary_->MergeWith(pk, plan);
    KVFS_CO_RETURN_IF_ERROR(merged.status());
  }
  co_return Status::Ok();
}

// ---- On demand ----

Task<Status> TrunkFeeder::AwaitMajority(Frontier records, int64_t deadline) {
  shared_.progress->NoteUrgency();
  const Progress& progress = *shared_.progress;
  if (!progress.Holds(shared_.self(), records)) {
    const Status synced = co_await syncer_->SyncNow();
    KVFS_CO_RETURN_IF_ERROR(synced);
  }
  const std::function<bool()> is_decided = [&] {
    return progress.MajorityHolds(records) || !progress.MajorityReceives();
  };
  (void)co_await shared_.changed->Await(is_decided, deadline - shared_.Now());
  co_return progress.MajorityHolds(records) ? Status::Ok() : NoMajorityError();
}

Task<Status> TrunkFeeder::Flush(Bytes pk, int64_t deadline) {
  Frontier records;
  {
    KVFS_CO_ASSIGN_OR_RETURN(const Journal::LockedView locked,
                             co_await shared_.journal->LockView(pk));
    records = Ahead(locked.view->unpruned(), locked.view->merged());
  }
  if (records.empty()) {
    co_return Status::Ok();
  }
  Status status = co_await AwaitMajority(records, deadline);
  KVFS_CO_RETURN_IF_ERROR(status);
  std::vector<Bytes> pks(1, pk);
  status = co_await Merge(std::move(pks), records, /*prefer_holders=*/false);
  KVFS_CO_RETURN_IF_ERROR(status);
  const std::function<bool(const KeyView&)> is_merged = [&](const KeyView& view) {
    return CoversAll(view.merged(), records);
  };
  co_return co_await AwaitLocalTrunk(pk, is_merged, deadline);
}

Task<Status> TrunkFeeder::AwaitLocalTrunk(Bytes pk, std::function<bool(const KeyView&)> holds,
                                          int64_t deadline) {
  // The primary's message is usually on its way, so a repair is the second resort.
  constexpr int64_t kRepairAfterMicros = 32'000;
  constexpr int64_t kMaxPauseMicros = 500'000;
  const std::vector<env::NodeId> replicas = shared_.members->ReplicasOf(pk);
  if (std::ranges::count(replicas, shared_.self()) == 0) {
    co_return Status::Ok();
  }
  bool may_repair = false;
  for (int64_t pause = 500;; pause = std::min(2 * pause, kMaxPauseMicros)) {
    Status unreadable;
    {
      const auto locked = co_await shared_.journal->LockView(pk);
      unreadable = locked.status();
      if (locked.ok() && holds(*locked->view)) {
        co_return Status::Ok();
      }
    }
    const int64_t left = deadline - shared_.Now();
    if (left <= 0 || shared_.is_closing() || !shared_.progress->ReachesMajority()) {
      co_return Status::Unavailable("this node's replica could not be brought up to date" +
                                    (unreadable.ok() ? "" : ": " + unreadable.message()));
    }
    if (std::exchange(may_repair, false)) {
      std::vector<env::NodeId> primaries = PrimariesAmong(shared_.progress->ReachableMembers(), pk);
      (void)co_await shared_.coordinator->RepairBy(std::move(primaries), pk,
                                                   std::min(left, kMergeCallMicros));
    } else {
      co_await env::SleepFor(shared_.scheduler, pause);
      may_repair = pause >= kRepairAfterMicros;
    }
  }
}

}  // namespace kvfs::journal
