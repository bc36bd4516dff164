#include "kvcore/journal/sync/drop_queue.h"

#include <algorithm>
#include <cassert>

#include "kvcore/journal/log/entry_check.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"
#include "kvcore/replication/chunks/drop_check.h"

namespace kvfs::journal {
namespace {

constexpr size_t kDropPageEntries = 4096;
constexpr size_t kConcurrentOwners = 16;
constexpr int64_t kDropCheckMicros = 3'000'000;
// Where the tree is derived, the contents decide, also about a reference that the trunk has
// stamped.
constexpr replication::PkState kLatestStamp{.epoch = {.number = UINT64_MAX}};

}  // namespace

void DropQueue::UpdateMembers() {
  std::vector<env::NodeId> reachable;
  std::vector<env::NodeId> absent;
  const auto members = shared_.members->Get();
  for (const env::NodeId member : members->electorate.homes) {
    const bool is_stuck = member != shared_.self() && shared_.progress->IsFull(member);
    (shared_.progress->IsReachable(member) && !is_stuck ? reachable : absent).push_back(member);
  }
  if (reachable != reachable_ || absent != absent_) {
    reachable_ = std::move(reachable);
    absent_ = std::move(absent);
    idle_at_.reset();
    barrier_.reset();  // a member that has returned may have records that name the chunks
  }
  // Where the tree is derived, all content comes with records.
  uses_receipts_ = members->thin.empty() && shared_.journal->tree() == nullptr;
  std::optional<Frontier> settled;
  if (!members->thin.empty() && !absent_.empty() && !shared_.caches()) {
    settled = Meet(shared_.progress->Own(Stage::kFloor), shared_.progress->Own(Stage::kPruned));
  }
  if (std::exchange(settled_, settled) != settled || shared_.awaits_bases()) {
    idle_at_.reset();
  }
}

Result<bool> DropQueue::IsHeldByAbsentMembers(const pb::PendingDrop& drop) const {
  if (!uses_receipts_) {
    return true;
  }
  for (const env::NodeId member : absent_) {
    Result<bool> is_held =
        audit_->IsHeldBy(member, IdOf(drop.reference()), RefOf(drop.reference()));
    if (!is_held.ok() || !*is_held) {
      return is_held;
    }
  }
  return true;
}

Frontier DropQueue::SafeRecords() {
  const Progress& progress = *shared_.progress;
  // A node's own earlier records are durable when a received one is, so `durable` is read last.
  Barrier now{.drops = progress.Own(Stage::kPruned), .earlier = shared_.journal->extent().applied};
  for (const env::NodeId member : reachable_) {
    if (member != shared_.self()) {
      now.drops = Meet(now.drops, progress.OfPeer(member, Stage::kPruned));
      JoinInto(&now.earlier, progress.OfPeer(member, Stage::kDurable));
    }
  }
  if (CoversAll(now.drops, now.earlier)) {
    barrier_.reset();
    return now.drops;
  }
  if (barrier_.has_value() && !CoversAll(now.drops, barrier_->earlier)) {
    return {};
  }
  return std::exchange(barrier_, std::move(now)).value_or(Barrier()).drops;
}

Status DropQueue::CheckMembers() const {
  const auto is_reachable = [&](env::NodeId node) {
    return std::ranges::count(reachable_, node) > 0;
  };
  if (!shared_.members->Get()->electorate.HasMajority(is_reachable)) {
    return NoMajorityError();
  }
  if (shared_.awaits_bases()) {
    return Status::Unavailable("not all machines have been in contact since feature level 3");
  }
  for (const env::NodeId member : absent_) {
    if (uses_receipts_ && !audit_->HasReceipt(member)) {
      return Status::Unavailable("node " + std::to_string(member) +
                                 " is unreachable or full, and may need this node's copies");
    }
  }
  return Status::Ok();
}

Task<Result<bool>> DropQueue::Process() {
  const Status freed = co_await DropUnshared();
  KVFS_CO_RETURN_IF_ERROR(freed);
  const uint64_t count = shared_.journal->drop_count();
  UpdateMembers();
  if (idle_at_ == count) {
    co_return false;
  }
  const Bytes prefix = TablePrefix(Table::kDrop);
  if (const Status allowed = CheckMembers(); !allowed.ok()) {
    const auto entries = shared_.journal->store()->Scan(prefix, replication::PrefixEnd(prefix));
    KVFS_CO_RETURN_IF_ERROR(entries->Valid() ? allowed : entries->status());
    idle_at_ = count;
    co_return false;
  }
  const Frontier safe = settled_.has_value() ? *settled_ : SafeRecords();
  if (safe.empty()) {
    co_return false;
  }
  assert(CoversAll(shared_.progress->Own(Stage::kPruned), safe) && "drops follow pruning");
  std::atomic<bool> has_dropped{false};
  std::atomic<bool> is_idle{true};
  for (Bytes next = prefix; !next.empty() && !shared_.is_closing();) {
    std::map<Bytes, Entries> by_owner;
    {
      const auto entries = shared_.journal->store()->Scan(next, replication::PrefixEnd(prefix));
      for (size_t i = 0; i < kDropPageEntries && entries->Valid(); ++i, entries->Next()) {
        Bytes stored(entries->value());
        KVFS_CO_ASSIGN_OR_RETURN(const pb::PendingDrop drop, ParseDrop(stored));
        if (CountOf(safe, drop.actor()) < drop.counter()) {
          is_idle = is_idle && settled_.has_value();
          continue;
        }
        KVFS_CO_ASSIGN_OR_RETURN(const bool is_held, IsHeldByAbsentMembers(drop));
        if (is_held) {
          by_owner[drop.owner()].emplace_back(entries->key(), std::move(stored));
        }
      }
      KVFS_CO_RETURN_IF_ERROR(entries->status());
      next = entries->Valid() ? Bytes(entries->key()) : Bytes();
    }
    const std::vector<std::pair<Bytes, Entries>> owners(std::move_iterator(by_owner.begin()),
                                                        std::move_iterator(by_owner.end()));
    const std::function<Task<Status>(size_t)> drop = [&](size_t i) -> Task<Status> {
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_done,
                               co_await DropIfSafe(owners[i].first, &owners[i].second));
      if (is_done) {
        has_dropped = true;
      } else {
        is_idle = false;
      }
      co_return Status::Ok();
    };
    const Status dropped = co_await ForEachConcurrently(owners.size(), kConcurrentOwners, drop);
    KVFS_CO_RETURN_IF_ERROR(dropped);
  }
  if (is_idle) {
    idle_at_ = count;
  }
  co_return has_dropped.load();
}

Result<bool> DropQueue::Contains(const replication::ChunkId& id,
                                 const replication::ChunkRef& ref) const {
  return shared_.journal->store()->Contains(ReferenceKey(Table::kDrop, id, ref));
}

Task<Result<bool>> DropQueue::IsStillWanted(const pb::PendingDrop* drop) {
  if (!drop->has_guard() || drop->owner().empty()) {
    co_return true;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Journal::LockedView locked,
                           co_await shared_.journal->LockView(drop->owner()));
  KVFS_CO_ASSIGN_OR_RETURN(const auto item, locked.view->Get(drop->guard().ck()));
  const replication::VersionId version{drop->guard().version_high(), drop->guard().version_low()};
  co_return !item.has_value() || item->version == version;
}

Task<Result<bool>> DropQueue::DropIfSafe(Bytes owner, const Entries* entries) {
  if (!owner.empty() && shared_.journal->tree() == nullptr) {
    for (const env::NodeId replica : shared_.members->ReplicasOf(owner)) {
      if (std::ranges::count(absent_, replica) > 0) {
        continue;
      }
      const auto consent =
          co_await replication::AskToDropMerged(shared_.peers, replica, owner, kDropCheckMicros);
      if (consent != replication::DropConsent::kGiven) {
        co_return false;
      }
    }
  }
  replication::LocalStore* const store = shared_.journal->store();
  for (const auto& [key, stored] : *entries) {
    const auto guard = co_await shared_.journal->LockWrites();
    KVFS_CO_ASSIGN_OR_RETURN(const auto present, replication::StoreItems(store).Read(key));
    if (present != stored) {
      continue;  // a later record has put the reference again
    }
    KVFS_CO_ASSIGN_OR_RETURN(const pb::PendingDrop drop, ParseDrop(stored));
    const Status dropped = co_await DropLocked(key, &drop);
    KVFS_CO_RETURN_IF_ERROR(dropped);
  }
  co_return true;
}

Task<Status> DropQueue::DropUnshared() {
  for (bool has_more = true; has_more && !shared_.is_closing();) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto drops, unshared_.Next());
    has_more = !drops.empty();
    for (const UnsharedChunks::Drop& found : drops) {
      const auto guard = co_await shared_.journal->LockWrites();
      KVFS_CO_ASSIGN_OR_RETURN(const auto stored,
                               replication::StoreItems(shared_.journal->store()).Read(found.key));
      if (!stored.has_value() || !unshared_.IsStillAlone()) {
        continue;
      }
      KVFS_CO_ASSIGN_OR_RETURN(const pb::PendingDrop drop, ParseDrop(*stored));
      if (Dot{drop.actor(), drop.counter()} == found.record) {
        const Status dropped = co_await DropLocked(found.key, &drop);
        KVFS_CO_RETURN_IF_ERROR(dropped);
      }
    }
  }
  co_return Status::Ok();
}

Task<Status> DropQueue::DropLocked(Bytes key, const pb::PendingDrop* drop) {
  bool is_wanted = false;
  if (shared_.journal->tree() != nullptr) {
    KVFS_CO_ASSIGN_OR_RETURN(const ReferenceKeeper::Need need, keeper_->NeedOf(*drop));
    if (need == ReferenceKeeper::Need::kUnknown) {
      co_return Status::Ok();
    }
    is_wanted = need == ReferenceKeeper::Need::kNone;
  } else {
    KVFS_CO_ASSIGN_OR_RETURN(is_wanted, co_await IsStillWanted(drop));
  }
  if (is_wanted) {
    replication::pb::DropChunkRequest request;
    request.set_id(drop->reference().id());
    *request.add_refs() = drop->reference().ref();
    *request.mutable_stamp() =
        shared_.journal->tree() != nullptr ? replication::ToProto(kLatestStamp) : drop->stamp();
    const Status dropped = co_await shared_.chunks->Drop(std::move(request));
    KVFS_CO_RETURN_IF_ERROR(dropped);
  }
  std::vector<replication::StoreWrite> writes(1,
                                              replication::WriteOf(std::move(key), std::nullopt));
  co_return shared_.journal->store()->Apply(std::move(writes), {}).status();
}

}  // namespace kvfs::journal
