#include "kvcore/journal/sync/trunk.h"

#include <algorithm>
#include <cassert>

#include "kvcore/journal/state/majority.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/model/cluster_settings.h"
#include "kvcore/model/store_items.h"

namespace kvfs::journal {
namespace {

// Pings detect a lost primary. Giving up on one that is merely far away would depose it.
constexpr int64_t kAwaitPrimaryMicros = 10'000'000;

// Refuses calls at once when the journal has found this machine offline, or a majority without the
// node. A client by itself would wait for one absent machine after the other.
class OnlinePeers final : public replication::Peers {
 public:
  OnlinePeers(Peers* base, const Shared* shared) : base_(base), shared_(shared) {}

  Task<Result<Bytes>> Call(env::NodeId to, replication::Method method, Bytes body,
                           int64_t timeout_micros) override {
    const Progress& progress = *shared_->progress;
    if (to != progress.self() && progress.LastReportOf(to) != 0 &&
        shared_->mode() == Mode::kLocal &&
        (progress.AloneSince().has_value() ||
         (progress.ReachesMajority() && !progress.IsReachable(to)))) {
      co_return Status::Unavailable("node " + std::to_string(to) + " does not answer");
    }
    Result<Bytes> reply = co_await base_->Call(to, method, std::move(body), timeout_micros);
    if (env::IsUnanswered(reply.status()) && to != progress.self() && progress.IsReachable(to)) {
      env::Wake(shared_->jobs);  // an idle stream has not noticed the loss
    }
    co_return reply;
  }
  // This would also end the stream's call, which the node's failure detector takes for an answer.
  // That detector ends the calls to a lost member itself.
  void GiveUp(env::NodeId to) override {
    if (shared_->mode() != Mode::kLocal || !shared_->progress->IsReachable(to)) {
      base_->GiveUp(to);
    }
  }
  int64_t RoundTripTo(env::NodeId node) override { return base_->RoundTripTo(node); }
  bool derives_tree() const override { return base_->derives_tree(); }

 private:
  Peers* const base_;
  const Shared* const shared_;
};

}  // namespace

void Trunk::SetListener(replication::ReplicaStore::Listener listener) {
  parts_.replica->set_listener(std::move(listener));
}

Task<Status> Trunk::CatchUpSettings() {
  constexpr int64_t kQueryMicros = 3'000'000;
  constexpr int64_t kRepairMicros = 30'000'000;
  replication::pb::ReadRequest read;
  read.set_pk(replication::kClusterPk);
  KVFS_CO_ASSIGN_OR_RETURN(const auto decided,
                           co_await parts_.coordinator->Query(
                               std::move(read), env::Deadline(shared_.clock, kQueryMicros)));
  co_return co_await AwaitState(replication::kClusterPk, replication::FromProto(decided.state()),
                                shared_.Now() + kRepairMicros);
}

Task<Status> Trunk::AwaitState(Bytes pk, replication::PkState state, int64_t deadline) {
  // The primary's message is usually on its way, so a repair is the second resort.
  constexpr int64_t kRepairAfterMicros = 32'000;
  constexpr int64_t kMaxPauseMicros = 500'000;
  const std::vector<env::NodeId> replicas = shared_.members->ReplicasOf(pk);
  if (!std::ranges::contains(replicas, shared_.self())) {
    co_return Status::Ok();
  }
  bool may_repair = false;
  for (int64_t pause = 500;; pause = std::min(2 * pause, kMaxPauseMicros)) {
    auto guard = co_await parts_.replica->Lock(parts_.replica->PartitionOfKey(pk));
    const Result<replication::PkState> own = parts_.replica->StateOf(pk);
    guard = {};
    if (own.ok() && *own >= state) {
      co_return Status::Ok();
    }
    const int64_t left = deadline - shared_.Now();
    if (left <= 0 || shared_.is_closing() || !shared_.progress->ReachesMajority()) {
      co_return Status::Unavailable("this node's replica could not be brought up to date" +
                                    (own.ok() ? "" : ": " + own.status().message()));
    }
    if (std::exchange(may_repair, false)) {
      // Two machines that reach only a third would otherwise keep deposing each other.
      std::vector<env::NodeId> primaries = shared_.progress->HubsFirst(replicas);
      std::erase_if(primaries,
                    [this](env::NodeId node) { return !shared_.progress->IsReachable(node); });
      (void)co_await parts_.coordinator->RepairBy(std::move(primaries), pk,
                                                  std::min(left, kAwaitPrimaryMicros));
    } else {
      co_await env::SleepFor(shared_.scheduler, pause);
      may_repair = pause >= kRepairAfterMicros;
    }
  }
}

Result<bool> Trunk::HasExactRecords() const {
  KVFS_ASSIGN_OR_RETURN(const auto latest,
                        replication::StoreItems(shared_.journal->store())
                            .Get({replication::kExactPk, replication::kExactCk}));
  return latest.has_value() || shared_.journal->may_have_strong_keys();
}

Result<std::optional<client::Item>> Trunk::LockItem(const client::ItemKey& key) const {
  if (has_replica()) {
    return replication::StoreItems(shared_.journal->store()).Get({LocksPkOf(key.pk), key.ck});
  }
  const std::lock_guard lock(mutex_);
  if (const auto items = copied_locks_.find(LocksPkOf(key.pk)); items != copied_locks_.end()) {
    if (const auto item = std::ranges::find(items->second, key.ck, &client::Item::ck);
        item != items->second.end()) {
      return std::optional(*item);
    }
  }
  return std::optional<client::Item>();
}

// ---- Converting ----

Task<Result<OldKeys>> Trunk::ListOldKeys() {
  OldKeys keys;
  // A merge moves items into the trunk before it erases them elsewhere.
  KVFS_CO_RETURN_IF_ERROR(ListUnmergedKeys(parts_.replica->local(), &keys));
  for (uint32_t partition = 0; partition < shared_.members->partition_count(); ++partition) {
    const size_t before = keys.pks.size();
    KVFS_CO_RETURN_IF_ERROR(ListTrunkKeys(parts_.replica, partition, &keys));
    if (keys.pks.size() > before) {
      co_await env::SleepFor(shared_.scheduler, 0);
    }
  }
  co_return keys;
}

Task<Result<OldKey>> Trunk::OpenOldKey(Bytes pk) {
  const auto guard = co_await parts_.replica->Lock(parts_.replica->PartitionOfKey(pk));
  co_return OldKey::Open(parts_.replica, pk);
}

Task<Result<bool>> Trunk::EraseSomeOldItems(Bytes pk) {
  const auto guard = co_await parts_.replica->Lock(parts_.replica->PartitionOfKey(pk));
  co_return journal::EraseSomeOldItems(parts_.replica, pk);
}

// ---- Session ----

Task<Result<std::unique_ptr<Trunk::Session>>> Trunk::Session::Open(Trunk* trunk, Options options,
                                                                   Bytes cluster_id, Parts parts) {
  const Shared& shared = trunk->shared_;
  auto session = std::make_unique<Session>();
  session->trunk_ = trunk;
  session->timeout_micros_ = options.timeout_micros;
  session->peers_ = std::make_unique<OnlinePeers>(parts.peers, &shared);
  parts.peers = session->peers_.get();
  options.available = false;  // the journal takes the place of branches
  options.is_beside_journal = true;
  options.coordinator.attempt_micros = kAwaitPrimaryMicros;
  const replication::ClusterSettings settings(shared.journal->store());
  if (shared.mode() == Mode::kLocal) {
    KVFS_CO_ASSIGN_OR_RETURN(options.info_item, settings.Get());
  } else {
    KVFS_CO_ASSIGN_OR_RETURN(options.info_item, settings.GetCopy());
  }
  KVFS_CO_ASSIGN_OR_RETURN(session->client_, co_await client::ClusterClient::Open(
                                                 options, std::move(cluster_id), parts));
  co_return std::move(session);
}

Task<Status> Trunk::Session::CopyLocks(Bytes pk) {
  constexpr uint32_t kLocksPerPage = 1000;
  const auto guard = co_await trunk_->copying_.Lock();
  std::vector<client::Item> items;
  for (bool has_more = true; has_more;) {
    Bytes begin = items.empty() ? Bytes() : items.back().ck + '\0';
    KVFS_CO_ASSIGN_OR_RETURN(client::ScanPage page,
                             co_await client_->Scan(pk, std::move(begin), Bytes(), kLocksPerPage));
    has_more = page.more && !page.items.empty();
    std::ranges::move(page.items, std::back_inserter(items));
  }
  const std::lock_guard lock(trunk_->mutex_);
  if (items.empty()) {
    trunk_->copied_locks_.erase(pk);
  } else {
    trunk_->copied_locks_[pk] = std::move(items);
  }
  co_return Status::Ok();
}

Task<Status> Trunk::Session::CatchUp(Bytes pk) {
  if (!trunk_->has_replica()) {
    co_return co_await CopyLocks(std::move(pk));
  }
  const int64_t deadline = Deadline();
  KVFS_CO_ASSIGN_OR_RETURN(const replication::PkState state, co_await client_->StateOf(pk));
  co_return co_await trunk_->AwaitState(pk, state, deadline);
}

Task<client::CommitResult> Trunk::Session::Submit(client::Commit commit) {
  assert(commit.txns.size() == 1 && replication::IsTrunkPk(commit.txns[0].pk));
  const Shared& shared = trunk_->shared_;
  const Bytes pk = commit.txns[0].pk;
  const bool was_local = shared.mode() == Mode::kLocal;
  commit.needs_majority = true;
  client::CommitResult result = co_await client_->Submit(std::move(commit));
  const bool is_decided = result.status.ok() || result.status.code() == Code::kConflict;
  if (shared.mode() == Mode::kRemote || !is_decided) {
    co_return result;
  }
  // The mount reads locks from this node's own copy, so that must show the outcome first.
  const Attempt show = [&] {
    return result.status.ok() && trunk_->has_replica()
               ? trunk_->AwaitState(pk, result.states[0], Deadline())
               : CatchUp(pk);
  };
  // A node that has become a member during the commit has not heard from the others yet.
  Task<Status> showing = was_local ? show() : WithMajority(&shared, Deadline(), show);
  const Status shown = co_await showing;
  if (!shown.ok()) {
    result.status =
        Status(result.status.ok() ? Code::kOutcomeUnknown : Code::kUnavailable, shown.message());
  }
  co_return result;
}

}  // namespace kvfs::journal
