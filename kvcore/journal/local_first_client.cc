#include "kvcore/journal/local_first_client.h"

#include <algorithm>

#include "kvcore/journal/derived_client.h"
#include "kvcore/journal/online_peers.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"
#include "kvcore/model/transaction.h"

namespace kvfs::journal {
namespace {

using client::CommitResult;
using client::Item;
using Mode = Replicator::Mode;

constexpr int64_t kTransferPollMicros = 5'000;
constexpr size_t kConcurrentKeys = 32;
constexpr int64_t kRetryMicros = 50'000;
constexpr int64_t kPrimaryMicros = 10'000'000;
constexpr int64_t kLingerMicros = 2'000'000;
constexpr int64_t kAwaitMajorityMicros = 5'000'000;

CommitResult FailedCommit(Status status) {
  CommitResult result;
  result.status = std::move(status);
  return result;
}

}  // namespace

LocalFirstClient::LocalFirstClient(const LocalFirstOptions& options, Replicator* replicator,
                                   std::unique_ptr<replication::Peers> peers,
                                   std::unique_ptr<client::ClusterClient> cluster)
    : ForwardingClient(cluster.get()),
      options_(options),
      replicator_(replicator),
      shared_(replicator->shared()),
      peers_(std::move(peers)),
      cluster_(std::move(cluster)) {}

Task<Result<std::unique_ptr<LocalFirstClient>>> LocalFirstClient::Open(
    LocalFirstOptions options, Bytes cluster_id, Replicator* replicator,
    client::ClusterClient::Parts parts) {
  const Status enabled = co_await replicator->EnableCluster();
  KVFS_CO_RETURN_IF_ERROR(enabled);
  const Shared& shared = replicator->shared();
  options.cluster.available = false;  // the journal takes the place of branches
  options.cluster.is_beside_journal = true;
  auto peers = std::make_unique<OnlinePeers>(parts.peers, replicator);
  parts.peers = peers.get();
  // Pings detect a lost primary. Giving up on one that is merely far away would depose it.
  options.cluster.coordinator.attempt_micros = kPrimaryMicros;
  if (replicator->mode() == Mode::kLocal) {
    KVFS_CO_ASSIGN_OR_RETURN(options.cluster.info_item,
                             replication::StoreItems(shared.journal->store())
                                 .Get({replication::kClusterPk, replication::kInfoCk}));
  }
  KVFS_CO_ASSIGN_OR_RETURN(auto cluster, co_await client::ClusterClient::Open(
                                             options.cluster, std::move(cluster_id), parts));
  const std::function<bool()> is_converted = [replicator] { return !replicator->is_converting(); };
  (void)co_await shared.changed->Await(is_converted, env::kUntilWoken);
  const std::function<bool()> is_warm = [replicator] {
    return replicator->mode() != Mode::kCatchingUp;
  };
  (void)co_await shared.changed->Await(is_warm, options.warm_up_micros);
  // The first inode number takes round trips, or a second offline. No program should wait for it.
  const Result<uint64_t> reserved = parts.reserve != nullptr ? parts.reserve->Left() : 0;
  if (options.takes_inodes &&
      ((reserved.ok() && *reserved > 0) || shared.progress->ReachesMajority())) {
    (void)(co_await cluster->AllocateInode()).ok();
  }
  if (shared.journal->has_rules()) {
    co_return std::unique_ptr<LocalFirstClient>(
        std::make_unique<DerivedClient>(options, replicator, std::move(peers), std::move(cluster)));
  }
  co_return std::make_unique<LocalFirstClient>(options, replicator, std::move(peers),
                                               std::move(cluster));
}

Task<void> LocalFirstClient::Close() {
  replicator_->SetListener(0, {});
  // Peers fetch the last records within a round trip, but only while this node runs.
  const Progress& progress = *shared_.progress;
  const Frontier records = progress.Own(Stage::kDurable);
  const std::function<bool()> is_sent = [&] { return progress.AllReachableHold(records); };
  (void)co_await shared_.changed->Await(is_sent, kLingerMicros);
  co_await cluster_->Close();
}

void LocalFirstClient::SetChangeListener(client::ChangeListener listener) {
  replicator_->SetListener(info().storage_epoch, std::move(listener));
}

// The stream notices that a moment later.
Task<bool> LocalFirstClient::IsDueToCut(Status outcome) {
  constexpr int64_t kNoticeMicros = 500'000;
  const std::function<bool()> is_cut = [this] { return !shared_.progress->ReachesMajority(); };
  if (!env::IsUnanswered(outcome)) {
    co_return !outcome.ok() && is_cut();
  }
  co_return co_await shared_.changed->Await(is_cut, kNoticeMicros);
}

// ---- Views ----

Task<Result<Journal::LockedView>> LocalFirstClient::LockView(Bytes pk) {
  KVFS_CO_RETURN_IF_ERROR(replication::CheckUserPk(pk));
  for (int64_t waited = 0;; waited += kTransferPollMicros) {
    auto locked = co_await shared_.journal->LockView(pk);
    if (locked.status().code() != Code::kUnavailable || shared_.is_closing() ||
        waited >= options_.cluster.timeout_micros) {
      co_return std::move(locked);
    }
    co_await env::SleepFor(shared_.scheduler, kTransferPollMicros);
  }
}

Task<Result<Journal::LockedView>> LocalFirstClient::LockCurrentView(Bytes pk) {
  if (replicator_->lagging_keys()->Contains(pk)) {
    co_await replicator_->lagging_keys()->Await(pk);
  }
  KVFS_CO_ASSIGN_OR_RETURN(Journal::LockedView locked, co_await LockView(pk));
  const KeyView& view = *locked.view;
  const bool is_required = view.is_strong() || replicator_->mode() != Mode::kLocal;
  // A quorum mount's commit may have reached only a part of this replica.
  const bool is_advisable = view.has_intents() || view.is_unknown();
  if (!is_required && !(is_advisable && shared_.progress->ReachesMajority())) {
    co_return std::move(locked);
  }
  locked = Journal::LockedView();
  const Attempt catch_up = [&] { return CatchUpKey(pk); };
  if (is_required) {
    const Status refreshed = co_await WithMajority(catch_up);
    KVFS_CO_RETURN_IF_ERROR(refreshed);
  } else {
    (void)(co_await catch_up()).ok();
  }
  co_return co_await LockView(pk);
}

Task<Status> LocalFirstClient::WithMajority(const Attempt& attempt) {
  env::Wake(shared_.jobs);
  const std::function<bool()> reaches = [this] {
    return is_remote() || shared_.progress->ReachesMajority();
  };
  for (const int64_t deadline = Deadline();;) {
    const bool has_majority = co_await shared_.changed->Await(reaches, kAwaitMajorityMicros);
    if (!has_majority) {
      co_return NoMajorityError();
    }
    Status status = co_await attempt();
    if (status.code() != Code::kUnavailable || shared_.Now() >= deadline || shared_.is_closing()) {
      co_return status;
    }
    co_await env::SleepFor(shared_.scheduler, kRetryMicros);
  }
}

Task<Status> LocalFirstClient::CatchUpKey(Bytes pk) {
  const int64_t deadline = Deadline();
  KVFS_CO_ASSIGN_OR_RETURN(const replication::PkState state, co_await cluster_->StateOf(pk));
  const std::function<bool(const KeyView&)> is_current = [&](const KeyView& view) {
    return view.state() >= state;
  };
  co_return co_await replicator_->feeder()->AwaitLocalTrunk(pk, is_current, deadline);
}

// A node that has left the layout may still have records that the trunk lacks.
Task<Status> LocalFirstClient::MergeOwnRecords(Bytes pk) {
  KVFS_CO_RETURN_IF_ERROR(replication::CheckUserPk(pk));
  if (!replicator_->HasUnmergedRecords()) {
    co_return Status::Ok();
  }
  co_return co_await replicator_->feeder()->Flush(std::move(pk), Deadline());
}

// ---- Reads ----

Task<Result<std::optional<Item>>> LocalFirstClient::Get(client::ItemKey key) {
  if (!is_remote()) {
    KVFS_CO_RETURN_IF_ERROR(replication::CheckUserCk(key.ck));
    KVFS_CO_ASSIGN_OR_RETURN(const Journal::LockedView locked,
                             co_await LockCurrentView(std::move(key.pk)));
    co_return locked.view->Get(key.ck);
  }
  std::vector<client::ItemKey> keys;
  keys.push_back(std::move(key));
  KVFS_CO_ASSIGN_OR_RETURN(auto items, co_await GetMany(std::move(keys)));
  co_return std::move(items[0]);
}

Task<Result<std::vector<std::optional<Item>>>> LocalFirstClient::GetMany(
    std::vector<client::ItemKey> keys) {
  if (is_remote()) {
    for (const client::ItemKey& key : keys) {
      const Status merged = co_await MergeOwnRecords(key.pk);
      KVFS_CO_RETURN_IF_ERROR(merged);
    }
    std::vector<std::optional<Item>> items;
    const Attempt read = [&]() -> Task<Status> {
      KVFS_CO_ASSIGN_OR_RETURN(items, co_await cluster_->GetMany(keys));
      co_return Status::Ok();
    };
    const Status status = co_await WithMajority(read);
    KVFS_CO_RETURN_IF_ERROR(status);
    co_return items;
  }
  std::vector<std::optional<Item>> items(keys.size());
  std::vector<bool> is_read(keys.size());
  for (size_t first = 0; first < keys.size(); ++first) {
    if (is_read[first]) {
      continue;
    }
    // All items of one key are read under one lock, so that they are of one moment.
    KVFS_CO_ASSIGN_OR_RETURN(const Journal::LockedView locked,
                             co_await LockCurrentView(keys[first].pk));
    for (size_t i = first; i < keys.size(); ++i) {
      if (keys[i].pk == keys[first].pk) {
        KVFS_CO_RETURN_IF_ERROR(replication::CheckUserCk(keys[i].ck));
        KVFS_CO_ASSIGN_OR_RETURN(items[i], locked.view->Get(keys[i].ck));
        is_read[i] = true;
      }
    }
  }
  co_return items;
}

Task<Result<client::ScanPage>> LocalFirstClient::Scan(Bytes pk, Bytes begin, Bytes end,
                                                      uint32_t limit) {
  if (is_remote()) {
    const Status merged = co_await MergeOwnRecords(pk);
    KVFS_CO_RETURN_IF_ERROR(merged);
    client::ScanPage page;
    const Attempt read = [&]() -> Task<Status> {
      KVFS_CO_ASSIGN_OR_RETURN(page, co_await cluster_->Scan(pk, begin, end, limit));
      co_return Status::Ok();
    };
    const Status status = co_await WithMajority(read);
    KVFS_CO_RETURN_IF_ERROR(status);
    co_return page;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Journal::LockedView locked, co_await LockCurrentView(pk));
  co_return locked.view->Scan(begin, end, limit);
}

Task<Result<Bytes>> LocalFirstClient::ReadChunk(client::ChunkId id, uint64_t offset,
                                                uint64_t size) {
  Result<Bytes> bytes =
      shared_.journal->store()->GetRange(replication::ChunkDataKey(id), offset, size);
  if (bytes.ok()) {
    co_return bytes;
  }
  const bool was_unstashing = co_await replicator_->AwaitStash(options_.cluster.timeout_micros);
  if (was_unstashing) {
    co_return bytes;  // a later record has dropped it, which the caller finds when it reads again
  }
  if (!is_remote() && !shared_.members->Get()->thin.empty()) {
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes whole,
                             co_await replicator_->cache()->full_members()->Read(id));
    co_return whole.substr(std::min<uint64_t>(offset, whole.size()), size);
  }
  if (!is_remote() && shared_.progress->ReachableMembers().size() < 2) {
    const bool may_be_elsewhere = !shared_.progress->ReachesAll();
    co_return bytes.status().code() == Code::kNotFound&& may_be_elsewhere
        ? Status::Unavailable("chunk " + ToHex(AsBytes(id)) + " is only on unreachable nodes")
        : bytes.status();
  }
  co_return co_await cluster_->ReadChunk(id, offset, size);
}

Task<Result<client::ChunkInfo>> LocalFirstClient::GetChunkInfo(client::ChunkId id) {
  if (shared_.caches() && HasChunk(id)) {
    co_return replication::StoreItems(shared_.journal->store()).GetChunkInfo(id);
  }
  if (shared_.caches() && shared_.progress->ReachableMembers().size() < 2) {
    co_return Status::Unavailable("no machine with all content is reachable");
  }
  co_return co_await cluster_->GetChunkInfo(id);
}

Task<bool> LocalFirstClient::IsInReach(Bytes pk) {
  if (!is_remote()) {
    co_return true;
  }
  co_return co_await cluster_->IsInReach(std::move(pk));
}

Task<Result<std::vector<client::WorkItem>>> LocalFirstClient::DueWork(int64_t now_millis,
                                                                      uint32_t limit) {
  if (replicator_->mode() != Mode::kLocal) {
    co_return co_await cluster_->DueWork(now_millis, limit);
  }
  std::vector<client::WorkItem> due;
  if (!shared_.progress->ReachesMajority()) {
    co_return due;  // background jobs commit to the trunk
  }
  for (uint32_t partition = 0; partition < shared_.members->partition_count() && due.size() < limit;
       ++partition) {
    KVFS_CO_ASSIGN_OR_RETURN(
        auto jobs, replication::DueLines(shared_.journal->store(), partition, info().partition_bits,
                                         now_millis, limit - static_cast<uint32_t>(due.size())));
    std::ranges::move(jobs, std::back_inserter(due));
  }
  co_return due;
}

Result<int64_t> LocalFirstClient::NextWorkDue(int64_t after_millis) {
  return replicator_->mode() == Mode::kLocal
             ? replication::NextDue(shared_.journal->store(), info().partition_bits, after_millis)
             : after_millis;
}

Task<Result<bool>> LocalFirstClient::IsWhole(Bytes pk) {
  if (!is_remote() && !shared_.progress->ReachesAll()) {
    co_return false;
  }
  co_return co_await cluster_->IsWhole(std::move(pk));
}

Task<Result<client::SpaceInfo>> LocalFirstClient::Space() {
  if (is_remote()) {
    co_return co_await cluster_->Space();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto space, shared_.journal->store()->GetSpace());
  co_return client::SpaceInfo{space.total_bytes, space.available_bytes};
}

// ---- Commits ----

Task<Result<uint64_t>> LocalFirstClient::AllocateInode() {
  Result<uint64_t> ino = co_await cluster_->AllocateInode();
  if (ino.ok() && replicator_->mode() == Mode::kLocal) {
    unsent_.Add(*ino);
  }
  co_return ino;
}

Task<CommitResult> LocalFirstClient::Submit(client::Commit commit) {
  CommitResult result = co_await Route(&commit);
  if (result.status.ok() && shared_.caches()) {
    co_await replicator_->cache()->NoteCommit(&commit);
  }
  co_return result;
}

Task<CommitResult> LocalFirstClient::Route(client::Commit* commit) {
  const Mode mode = replicator_->mode();
  bool is_strong = false;
  for (const client::Txn& txn : commit->txns) {
    if (Status checked = replication::CheckTxn(txn); !checked.ok()) {
      co_return FailedCommit(std::move(checked));
    }
    const auto locked = co_await LockView(txn.pk);
    if (!locked.ok()) {
      co_return FailedCommit(locked.status());
    }
    is_strong |= locked->view->is_strong() || txn.set_strong.has_value();
  }
  if (mode != Mode::kLocal || is_strong) {
    unsent_.Clear();
    CommitResult result;
    const Attempt submit = [&]() -> Task<Status> {
      result = co_await SubmitToTrunk(commit, is_strong);
      co_return result.status;
    };
    Status status = co_await WithMajority(submit);
    result.status = std::move(status);
    co_return result;
  }
  if (commit->needs_majority || commit->prefers_majority) {
    CommitResult result = FailedCommit(NoMajorityError());
    const auto is_reachable = [this](env::NodeId node) {
      return shared_.progress->IsReachable(node);
    };
    if (shared_.progress->ReachesMajority() &&
        (commit->chunks.empty() || shared_.members->Get()->content.HasMajority(is_reachable))) {
      result = co_await SubmitToTrunk(commit, false);
      (void)co_await IsDueToCut(result.status);  // so that the caller can tell
    }
    if (commit->needs_majority || result.status.code() != Code::kUnavailable) {
      co_return result;
    }
  }
  co_return co_await SubmitWithChunks(commit);
}

Task<CommitResult> LocalFirstClient::SubmitWithChunks(client::Commit* commit, Author author) {
  CommitResult result = co_await SubmitToJournal(commit, MissingChunks::kFail, author);
  if (result.status.code() == Code::kNotFound && shared_.caches()) {
    result.status = co_await replicator_->cache()->ReferToAbsent(commit);
    if (result.status.ok()) {
      result = co_await SubmitToJournal(commit, MissingChunks::kSkip, author);
    }
  } else if (result.status.code() == Code::kNotFound) {
    std::map<client::ChunkId, Bytes> bytes;
    const Status supplied = co_await SupplyChunks(commit, &bytes);
    if (!supplied.ok()) {
      co_return FailedCommit(supplied);
    }
    result = co_await SubmitToJournal(commit, MissingChunks::kFail, author);
  }
  co_return result;
}

Task<CommitResult> LocalFirstClient::SubmitToJournal(const client::Commit* commit,
                                                     MissingChunks missing, Author author) {
  CommitResult result = co_await replicator_->Append(commit, missing, author);
  // A state transfer has begun since Submit() looked at the keys.
  for (int64_t waited = 0; result.status.code() == Code::kUnavailable && !shared_.is_closing() &&
                           waited < options_.cluster.timeout_micros;
       waited += kTransferPollMicros) {
    co_await env::SleepFor(shared_.scheduler, kTransferPollMicros);
    result = co_await replicator_->Append(commit, missing, author);
  }
  if (result.status.ok() && commit->sync) {
    if (const Status held = co_await AwaitPeers(); !held.ok()) {
      result.status = Status(Code::kOutcomeUnknown, held.message());
    }
  }
  co_return result;
}

Task<Status> LocalFirstClient::SupplyChunks(client::Commit* commit,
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
      KVFS_CO_ASSIGN_OR_RETURN(Bytes data, co_await ReadChunk(put.id, 0, UINT32_MAX));
      put.data = (*bytes)[put.id] = std::move(data);
    }
  }
  co_return Status::Ok();
}

Task<CommitResult> LocalFirstClient::SubmitToTrunk(const client::Commit* commit, bool is_strong) {
  const bool is_member = !is_remote();
  const bool was_local = replicator_->mode() == Mode::kLocal;
  Status ready;
  // Resolving a conflict permits drops, so the references of its copies must arrive first.
  if (is_strong || replicator_->HoldsBackDrops()) {
    const Frontier records =
        Ahead(shared_.journal->extent().applied, shared_.progress->Own(Stage::kMerged));
    if (!records.empty()) {
      ready = co_await replicator_->feeder()->AwaitMajority(records, Deadline());
    }
  }
  for (size_t i = 0; i < commit->txns.size() && ready.ok(); ++i) {
    const client::Txn& txn = commit->txns[i];
    Result<bool> must_merge = replicator_->HasUnmergedRecords();
    if (is_member) {
      const auto locked = co_await LockView(txn.pk);
      must_merge = locked.ok() ? locked->view->DependsOnUnmerged(txn) : locked.status();
    }
    if (!must_merge.ok()) {
      ready = must_merge.status();
    } else if (*must_merge) {
      ready = co_await replicator_->feeder()->Flush(txn.pk, Deadline());
    }
  }
  if (!ready.ok()) {
    co_return FailedCommit(std::move(ready));
  }
  client::Commit sent = *commit;
  sent.needs_majority = true;
  CommitResult result = co_await cluster_->Submit(std::move(sent));
  if (is_remote() || !(result.status.ok() || result.status.code() == Code::kConflict)) {
    co_return result;
  }
  // The mount reads its own replica next. That must show this commit, or what it conflicts with.
  const bool is_state_known = result.status.ok() && commit->txns.size() == 1;
  const std::function<bool(const KeyView&)> has_commit = [&](const KeyView& view) {
    return view.state() >= result.states[0];
  };
  const std::function<Task<Status>(size_t)> show = [&](size_t i) {
    const Bytes& pk = commit->txns[i].pk;
    return is_state_known ? replicator_->feeder()->AwaitLocalTrunk(pk, has_commit, Deadline())
                          : CatchUpKey(pk);
  };
  const Attempt show_all = [&] {
    return ForEachConcurrently(commit->txns.size(), kConcurrentKeys, show);
  };
  // A node that has become a member during the commit has not heard from the others yet.
  Task<Status> showing = was_local ? show_all() : WithMajority(show_all);
  const Status shown = co_await showing;
  if (!shown.ok()) {
    co_return FailedCommit(
        Status(result.status.ok() ? Code::kOutcomeUnknown : Code::kUnavailable, shown.message()));
  }
  co_return result;
}

// ---- Durability ----

Task<Status> LocalFirstClient::Sync() {
  if (replicator_->mode() != Mode::kLocal) {
    const Status synced = co_await cluster_->Sync();
    KVFS_CO_RETURN_IF_ERROR(synced);
  }
  const Status synced = co_await replicator_->Sync();
  KVFS_CO_RETURN_IF_ERROR(synced);
  co_return co_await AwaitPeers();
}

Task<Status> LocalFirstClient::AwaitPeers() {
  if (!options_.sync_majority) {
    co_return Status::Ok();
  }
  shared_.progress->NoteUrgency();
  const Progress& progress = *shared_.progress;
  const Frontier records = progress.Own(Stage::kDurable);
  const std::function<bool()> is_held = [&] {
    return progress.MajorityHolds(records) || progress.AllReachableHold(records);
  };
  // A long backlog takes its time, so only a standstill is an error.
  for (Frontier before;;) {
    const bool is_done = co_await shared_.changed->Await(is_held, options_.cluster.timeout_micros);
    if (is_done) {
      co_return Status::Ok();
    }
    const Frontier merged = Meet(progress.Own(Stage::kMerged), records);
    if (std::exchange(before, merged) == merged || shared_.is_closing()) {
      co_return Status::Unavailable("the other nodes do not confirm the data");
    }
  }
}

// ---- LocalReplica ----

Task<Status> LocalFirstClient::Refresh(Bytes pk) {
  if (is_remote() || !shared_.progress->ReachesMajority()) {
    co_return Status::Ok();
  }
  const Status refreshed = co_await CatchUpKey(std::move(pk));
  const bool is_cut = co_await IsDueToCut(refreshed);
  co_return is_cut ? Status::Ok() : refreshed;
}

Task<Status> LocalFirstClient::Release(int64_t timeout_micros) {
  Frontier records =
      Ahead(shared_.journal->extent().applied, shared_.progress->Own(Stage::kMerged));
  if (records.empty()) {
    co_return Status::Ok();
  }
  const Status held = co_await replicator_->feeder()->AwaitMajority(std::move(records),
                                                                    shared_.Now() + timeout_micros);
  if (held.code() != Code::kUnavailable) {
    co_return held;
  }
  co_return shared_.progress->MajorityReceives() ? Status::Busy("the journal is still being sent")
                                                 : Status::Ok();
}

Task<Status> LocalFirstClient::Acquire() {
  if (is_remote() || !shared_.progress->ReachesMajority()) {
    co_return Status::Ok();
  }
  const Status caught_up = co_await replicator_->CatchUp(Deadline());
  const bool is_cut = co_await IsDueToCut(caught_up);
  co_return is_cut ? Status::Ok() : caught_up;
}

Task<bool> LocalFirstClient::AwaitIncoming(int64_t timeout_micros) {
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

Task<Result<std::vector<client::WorkItem>>> LocalFirstClient::RunnableJobs(int64_t now_millis,
                                                                           uint32_t limit) {
  if (replicator_->mode() != Mode::kLocal || !shared_.progress->ReachesMajority()) {
    co_return co_await DueWork(now_millis, limit);
  }
  co_return replicator_->job_index()->Runnable(now_millis, limit, feature_level() >= 2);
}

bool LocalFirstClient::HasChunk(const client::ChunkId& id) {
  const Result<bool> is_here = shared_.journal->store()->Contains(replication::ChunkDataKey(id));
  return is_here.ok() && *is_here;
}

uint64_t LocalFirstClient::connectivity() const {
  return replicator_->mode() == Mode::kLocal ? shared_.progress->connectivity() : 0;
}

bool LocalFirstClient::IsAbsent(uint64_t node) const {
  return shared_.progress->ReachesMajority() && !shared_.progress->IsReachable(node);
}

bool LocalFirstClient::is_any_disk_full() const {
  return std::ranges::any_of(shared_.progress->ReachableMembers(),
                             [this](env::NodeId node) { return shared_.progress->IsFull(node); });
}

int64_t LocalFirstClient::offline_micros() const {
  const std::optional<int64_t> since = shared_.progress->AloneSince();
  return since.has_value() && replicator_->mode() == Mode::kLocal ? shared_.Now() - *since : 0;
}

uint64_t LocalFirstClient::isolation() const {
  return is_remote() || shared_.progress->ReachesAll() ? 0 : shared_.progress->connectivity();
}

Task<Result<std::vector<uint64_t>>> LocalFirstClient::HoldersOf(client::ItemKey key) {
  Result<std::optional<Item>> found = std::optional<Item>();
  if (const TreeStore* const tree = shared_.journal->tree()) {
    found = tree->Get(key.pk, key.ck);
  } else {
    KVFS_CO_ASSIGN_OR_RETURN(const Journal::LockedView locked, co_await LockView(key.pk));
    found = locked.view->Get(key.ck);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const std::optional<Item> item, std::move(found));
  const Journal::Extent extent = shared_.journal->extent();
  Frontier records;  // that wrote the item and that some member may lack
  for (const client::Sibling& one :
       item.has_value() ? item->siblings : std::vector<client::Sibling>()) {
    if (CountOf(extent.applied, one.dot.epoch) > 0 && !Has(extent.floor, one.dot)) {
      Raise(&records, one.dot.epoch, one.dot.counter);
    }
  }
  std::vector<uint64_t> holders = shared_.members->Get()->electorate.homes;
  std::erase_if(holders, [&](env::NodeId node) {
    return node != shared_.self() &&
           !CoversAll(shared_.progress->OfPeer(node, Stage::kDurable), records);
  });
  co_return holders;
}

}  // namespace kvfs::journal
