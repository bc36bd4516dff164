// Replicator: the commits of this node's mount, and what it is told of others.
#include "kvcore/journal/committer.h"
#include "kvcore/journal/replicator.h"
#include "kvcore/journal/vault/vaults.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/model/store_items.h"

namespace kvfs::journal {

Task<replication::CommitResult> Replicator::Append(const replication::Commit* commit,
                                                   MissingChunks missing, Author author) {
  if (shared_.is_read_only()) {
    co_return FailedCommit(ReadOnlyMemberError());
  }
  co_await throttle_.Admit();
  replication::CommitResult result = co_await journal_.Append(commit, missing, author);
  if (!result.status.ok()) {
    result.versions.clear();
    co_return result;
  }
  if (journal_.has_unsealed()) {
    sealer_.SealSoon();
  } else if (!commit->sync) {
    syncer_.SyncSoon();
  }
  if (commit->sync) {
    result.status = co_await syncer_.SyncNow();
  }
  co_return result;
}

void Replicator::EndHold(uint64_t ino) {
  journal_.EndHold(ino);
  if (journal_.has_unsealed() && !shared_.is_closing()) {
    sealer_.SealSoon();
  }
}

Task<Status> Replicator::Flush() {
  const Status sealed = co_await journal_.Seal();
  KVFS_CO_RETURN_IF_ERROR(sealed);
  if (CoversAll(progress_.Own(Stage::kDurable), journal_.extent().applied)) {
    co_return Status::Ok();
  }
  co_return co_await syncer_.SyncNow();
}

Task<bool> Replicator::AwaitStash(int64_t timeout_micros) {
  const std::function<bool()> is_over = [this] { return !stash_.is_applying(); };
  if (is_over()) {
    co_return false;
  }
  co_return co_await changed_.Await(is_over, timeout_micros);
}

Task<std::set<env::NodeId>> Replicator::ExchangeProgress() {
  const std::vector<env::NodeId> nodes = progress_.ReachableMembers();
  std::vector<std::pair<env::NodeId, Task<Status>>> calls;
  for (const env::NodeId node : nodes) {
    if (node != parts_.self) {
      calls.emplace_back(node, stream_.Refresh(node));
    }
  }
  std::set<env::NodeId> heard{parts_.self};
  for (auto& [node, call] : calls) {
    const Status refreshed = co_await call;
    if (refreshed.ok()) {
      heard.insert(node);
    }
  }
  co_return heard;
}

void Replicator::AskForNews() {
  if (shared_.caches() && !is_converting() && !shared_.is_closing()) {
    tasks_.Post(env::Priority::kForeground, [this]() -> Task<void> {
      (void)co_await ExchangeProgress();  // the answers go to `progress_`
    });
  }
}

Task<Status> Replicator::Publish(int64_t deadline) {
  const Frontier records = Ahead(journal_.extent().applied, progress_.Own(Stage::kMerged));
  if (records.empty()) {
    co_return Status::Ok();
  }
  progress_.NoteUrgency();
  if (!progress_.Holds(parts_.self, records)) {
    const Status synced = co_await syncer_.SyncNow();
    KVFS_CO_RETURN_IF_ERROR(synced);
  }
  const std::function<bool()> is_decided = [&] {
    return progress_.MajorityHolds(records) || !progress_.MajorityReceives();
  };
  (void)co_await changed_.Await(is_decided, deadline - shared_.Now());
  co_return progress_.MajorityHolds(records) ? Status::Ok() : NoMajorityError();
}

Task<Status> Replicator::CatchUp(int64_t deadline) {
  const std::set<env::NodeId> heard = co_await ExchangeProgress();
  std::map<env::NodeId, Frontier> held;
  for (const env::NodeId node : heard) {
    held[node] = progress_.OfPeer(node, Stage::kDurable);
  }
  const auto has_all_of = [&](env::NodeId node) {
    return held.contains(node) && journal_.HasApplied(held[node]) && HasBaseOf(node);
  };
  const auto has_majority = [&] { return members_.Get()->voters.HasMajority(has_all_of); };
  // Any majority would do, but one of its members may have lost its disk. So this waits for every
  // member whose records arrive.
  const auto is_done = [&] {
    return has_majority() && std::ranges::all_of(heard, [&](env::NodeId node) {
             return has_all_of(node) || progress_.IsStalled(node);
           });
  };
  const std::function<bool()> is_decided = [&] {
    return is_done() || std::ranges::all_of(heard, has_all_of) || !progress_.ReachesMajority() ||
           progress_.IsFull(parts_.self);
  };
  (void)co_await changed_.Await(is_decided, deadline - shared_.Now());
  if (progress_.IsFull(parts_.self) && !std::ranges::all_of(heard, has_all_of)) {
    co_return Status::NoSpace("the disk has no room for the changes of the other machines");
  }
  co_return is_done() ? Status::Ok() : NoMajorityError();
}

void Replicator::SetListener(uint64_t session, client::ChangeListener listener) {
  {
    const std::lock_guard lock(listener_mutex_);
    unheard_since_micros_ = shared_.Now();
    own_session_ = listener ? session : 0;
    listener_ = std::move(listener);
  }
  if (shared_.caches()) {
    changed_.Notify();
  }
}

Task<void> Replicator::AwaitListener() {
  constexpr int64_t kMaxHoldMicros = 5'000'000;  // the node may run without a mount
  // A mount cannot start until its node has caught up.
  const std::function<bool()> may_apply = [this] {
    return own_session_ != 0 || !shared_.caches() || mode() != Mode::kLocal;
  };
  if (const int64_t left = unheard_since_micros_ + kMaxHoldMicros - shared_.Now(); left > 0) {
    (void)co_await changed_.Await(may_apply, left);
  }
}

void Replicator::Notify(const std::vector<client::Change>& changes) {
  const std::lock_guard lock(listener_mutex_);
  if (listener_) {
    listener_(changes);
  }
}

void Replicator::OnItems(const TreePlan& plan, uint64_t session, const replication::Commit* own) {
  parts_.on_items(plan, session);
  job_index_.NoteJob(plan.first_job_millis);
  if (!plan.files_with_jobs.empty()) {
    vaults_->Touch(plan.files_with_jobs);
  }
  TellMount(plan, own);
  cache_.NoteItems();
}

void Replicator::TellMount(const TreePlan& plan, const replication::Commit* own) {
  if (own_session_ == 0 || plan.items.empty()) {
    return;
  }
  std::set<std::pair<ByteView, ByteView>> known;  // to the mount
  for (const replication::Txn& txn :
       own != nullptr ? std::span(own->txns) : std::span<const replication::Txn>()) {
    for (const replication::Write& write : txn.writes) {
      known.emplace(txn.pk, write.ck);
    }
  }
  std::vector<client::Change> changes;
  for (const auto& [name, value] : plan.items) {
    if (known.contains({name.first, name.second})) {
      continue;
    }
    if (changes.empty() || changes.back().pk != name.first) {
      changes.push_back({name.first, {}, /*is_from_journal=*/true});
    }
    changes.back().cks.push_back(name.second);
    changes.back().values.push_back(value.has_value() ? std::optional<ByteView>(*value)
                                                      : std::nullopt);
  }
  if (!changes.empty()) {
    Notify(changes);
  }
}

// Of the trunk's keys, the mount watches only locks.
void Replicator::OnTrunkChanged(const Bytes& pk, const replication::pb::ApplyRequest* request) {
  env::Wake(parts_.jobs);
  const uint64_t session = own_session_;
  if (session == 0 || !pk.starts_with(replication::kLocksPk)) {
    return;
  }
  std::vector<client::Change> changes(1, {Bytes(replication::OwnerOfLocks(pk)), {}});
  if (request == nullptr) {
    // A lock may be addressed to a mount that knows nothing of its file, so those are named too. If
    // they cannot be read, the mount reports that for the files that it knows.
    const Result<client::ScanPage> locks =
        replication::StoreItems(journal_.store()).Scan(pk, {}, {}, UINT32_MAX);
    if (locks.ok() && !locks->items.empty()) {
      client::Change named{changes[0].pk, {}};
      for (const client::Item& item : locks->items) {
        named.cks.push_back(item.ck);
        named.values.emplace_back();
      }
      changes.push_back(std::move(named));
    }
    Notify(changes);
    return;
  }
  const Bytes own_outcomes = replication::OutcomeCk({session, 0}).substr(0, 2 + sizeof(session));
  for (const replication::pb::Entry& entry : request->entries()) {
    if (entry.ck().starts_with(own_outcomes) && !entry.erase()) {
      return;  // the mount has made the change
    }
    if (replication::CheckUserCk(entry.ck()).ok()) {
      changes[0].cks.push_back(entry.ck());
      changes[0].values.emplace_back();  // the mount reads a lock again
    }
  }
  if (!changes[0].cks.empty()) {
    Notify(changes);
  }
}

}  // namespace kvfs::journal
