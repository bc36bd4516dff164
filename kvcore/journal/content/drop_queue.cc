#include "kvcore/journal/content/drop_queue.h"

#include <algorithm>

#include "kvcore/journal/log/entry_check.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_plan.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"

namespace kvfs::journal {
namespace {

constexpr size_t kDropPageEntries = 4096;
// The contents decide, also about a reference that a quorum mount has stamped.
constexpr replication::PkState kLatestStamp{.epoch = {.number = UINT64_MAX}};

// Whether all members hold the content of the records that they have.
bool AreAllWhole(const Shared& shared) {
  const auto members = shared.members->Get();
  return std::ranges::all_of(members->nodes, [&](env::NodeId node) {
    return node == shared.self() ||
           (shared.progress->IsReachable(node) && !shared.progress->IsFull(node) &&
            !shared.progress->LacksContent(node));
  });
}

}  // namespace

void DropQueue::UpdateMembers() {
  std::vector<env::NodeId> reachable;
  std::vector<env::NodeId> absent;
  const auto members = shared_.members->Get();
  for (const env::NodeId member : members->nodes) {
    // A member with a full disk takes no records, so waiting for it would free nothing anywhere.
    const bool is_stuck = member != shared_.self() && shared_.progress->IsFull(member);
    (shared_.progress->IsReachable(member) && !is_stuck ? reachable : absent).push_back(member);
  }
  if (reachable != reachable_ || absent != absent_) {
    reachable_ = std::move(reachable);
    absent_ = std::move(absent);
    idle_at_.reset();
    barrier_.reset();  // a member that has returned may have records that name the chunks
  }
  std::optional<Frontier> settled;
  const auto may_lack_content = [&](env::NodeId member) {
    return members->has_partial_copies() || shared_.progress->LacksContent(member);
  };
  // A thin member has little space, so it leaves the waiting to a full one where it can.
  const bool is_relieved = shared_.caches() && HasHandedOver();
  // An absent member can supply what its changes name only if it has all content. Otherwise drops
  // wait until they are settled, or a file that it has renamed would survive without content.
  if (std::ranges::any_of(absent_, may_lack_content) && !is_relieved) {
    settled = Meet(shared_.progress->Own(Stage::kFloor), shared_.progress->Own(Stage::kDurable));
  }
  if (std::exchange(settled_, settled) != settled || shared_.awaits_bases()) {
    idle_at_.reset();
  }
}

// A full member can apply a record without its chunks, and then change the file.
bool DropQueue::HasHandedOver() {
  const Progress& progress = *shared_.progress;
  const std::vector<env::NodeId> full = shared_.members->Get()->content.homes;
  const auto is_reachable = [&](env::NodeId node) { return progress.IsReachable(node); };
  const bool reaches = std::ranges::any_of(full, is_reachable);
  if (std::exchange(reached_full_member_, reaches) || reaches) {
    offered_ = progress.Own(Stage::kDurable);
  }
  return std::ranges::any_of(full, [&](env::NodeId node) {
    // No drop is due before a reachable member has its record.
    const bool has_records =
        is_reachable(node) || CoversAll(progress.OfPeer(node, Stage::kDurable), offered_);
    return has_records && !progress.LacksContent(node);
  });
}

// A full member does not fetch a chunk once it has its drop, and then seems to lack nothing.
bool DropQueue::MayBeOnlyCopy(const pb::PendingDrop& drop) const {
  return !CoversAll(shared_.journal->extent().floor, RecordsOf(drop)) &&
         CountOf(full_->Records(), drop.actor()) >= drop.counter();
}

Task<Status> DropQueue::HandOverOnlyCopies(std::vector<Due>* due) {
  if (!shared_.caches() || absent_.empty()) {
    co_return Status::Ok();
  }
  // A chunk that must not be handed over waits until its drop is settled.
  std::erase_if(*due, [this](const Due& one) {
    if (!MayBeOnlyCopy(one.drop)) {
      return false;
    }
    const Result<bool> is_hidden = full_->IsHiddenFromAny(RefOf(one.drop.reference()));
    return is_hidden.ok() && *is_hidden;  // DropLocked() reads the same, and reports an error
  });
  const auto doubtful = std::ranges::stable_partition(
      *due, [this](const Due& one) { return !MayBeOnlyCopy(one.drop); });
  if (doubtful.empty() || full_->Reachable().empty()) {  // the return of one starts a new pass
    due->erase(doubtful.begin(), doubtful.end());
    co_return Status::Ok();
  }
  std::vector<client::ChunkDrop> chunks;
  for (const Due& one : doubtful) {
    chunks.push_back({IdOf(one.drop.reference()), RefOf(one.drop.reference())});
  }
  Status handed = co_await full_->HandOver(std::move(chunks));
  if (!handed.ok()) {
    due->erase(doubtful.begin(), doubtful.end());
  }
  co_return handed;
}

DropView DropQueue::TakeView() const {
  const Progress& progress = *shared_.progress;
  DropView view{.durable = progress.Own(Stage::kDurable),
                .applied = shared_.journal->extent().applied,
                .settled = settled_.value_or(Frontier()),
                .awaits_absent = settled_.has_value()};
  for (const env::NodeId member : reachable_) {
    if (member != shared_.self()) {
      view.peers.push_back(progress.OfPeer(member, Stage::kDurable));
    }
  }
  return view;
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
  // The base of a member that has not been met may still name the chunks.
  if (shared_.awaits_bases()) {
    const auto entries = shared_.journal->store()->Scan(prefix, replication::PrefixEnd(prefix));
    if (entries->Valid()) {
      co_return Status::Unavailable("not all machines have been in contact since the conversion");
    }
    KVFS_CO_RETURN_IF_ERROR(entries->status());
    idle_at_ = count;
    co_return false;
  }
  const Frontier safe = DroppableRecords(TakeView(), &barrier_);
  if (safe.empty()) {
    co_return false;
  }
  const bool are_all_whole = AreAllWhole(shared_);
  bool has_dropped = false;
  bool is_idle = true;
  Status handed;  // a failure holds up no other drop
  for (Bytes next = prefix; !next.empty() && !shared_.is_closing();) {
    std::vector<Due> due;
    {
      const auto entries = shared_.journal->store()->Scan(next, replication::PrefixEnd(prefix));
      for (size_t i = 0; i < kDropPageEntries && entries->Valid(); ++i, entries->Next()) {
        KVFS_CO_ASSIGN_OR_RETURN(const pb::PendingDrop drop, ParseDrop(entries->value()));
        const auto is_safe = [&safe](const auto& one) {
          const auto& [actor, counter] = one;
          return CountOf(safe, actor) >= counter;
        };
        if (!are_all_whole && IsSurvivorKey(entries->key())) {
          continue;
        }
        if (std::ranges::all_of(RecordsOf(drop), is_safe)) {
          due.push_back({.key = Bytes(entries->key()), .drop = drop});
        } else {
          is_idle = is_idle && settled_.has_value();
        }
      }
      KVFS_CO_RETURN_IF_ERROR(entries->status());
      next = entries->Valid() ? Bytes(entries->key()) : Bytes();
    }
    env::KeepWorst(&handed, co_await HandOverOnlyCopies(&due));
    for (auto& [key, drop] : due) {
      const Dot record{drop.actor(), drop.counter()};
      const auto guard = co_await shared_.journal->LockWrites();
      const Status dropped = co_await DropLocked(std::move(key), record);
      KVFS_CO_RETURN_IF_ERROR(dropped);
      has_dropped = true;
    }
  }
  KVFS_CO_RETURN_IF_ERROR(handed);
  if (is_idle) {
    idle_at_ = count;
  }
  co_return has_dropped;
}

Result<bool> DropQueue::Contains(const replication::ChunkId& id,
                                 const replication::ChunkRef& ref) const {
  return shared_.journal->store()->Contains(ReferenceKey(Table::kDrop, id, ref));
}

Task<Status> DropQueue::DropUnshared() {
  for (bool has_more = true; has_more && !shared_.is_closing();) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto drops, unshared_.Next());
    has_more = !drops.empty();
    for (const UnsharedChunks::Drop& found : drops) {
      const auto guard = co_await shared_.journal->LockWrites();
      if (unshared_.IsStillAlone()) {
        const Status dropped = co_await DropLocked(found.key, found.record);
        KVFS_CO_RETURN_IF_ERROR(dropped);
      }
    }
  }
  co_return Status::Ok();
}

void DropQueue::Release() {
  if (--holds_ == 0 && was_held_up_.exchange(false)) {
    shared_.journal->NoteDrops();
    env::Wake(shared_.jobs);
  }
}

Task<Status> DropQueue::DropLocked(Bytes key, Dot record) {
  if (holds_ > 0) {
    was_held_up_ = true;
  }
  if (holds_ > 0) {  // again, or a release just now would miss the flag
    co_return Status::Ok();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto stored,
                           replication::StoreItems(shared_.journal->store()).Read(key));
  if (!stored.has_value()) {
    co_return Status::Ok();  // a later record has put the reference again
  }
  KVFS_CO_ASSIGN_OR_RETURN(const pb::PendingDrop drop, ParseDrop(*stored));
  replication::LocalStore* const store = shared_.journal->store();
  const Bytes survivor = SurvivorKey(drop);
  std::vector<replication::StoreWrite> writes(1, replication::WriteOf(key, std::nullopt));
  if (IsSurvivorKey(key)) {  // all members have the chunk again
    shared_.journal->NoteDrops();
    co_return store->Apply(std::move(writes), {}).status();
  }
  KVFS_CO_ASSIGN_OR_RETURN(
      const bool is_put_again,
      shared_.journal->burst()->Puts(IdOf(drop.reference()), RefOf(drop.reference())));
  if (is_put_again) {
    co_return Status::Ok();  // the tree does not name it yet, and the seal cancels the drop
  }
  KVFS_CO_ASSIGN_OR_RETURN(const ReferenceKeeper::Need need, keeper_->NeedOf(drop));
  if (Dot{drop.actor(), drop.counter()} != record || need == ReferenceKeeper::Need::kUnknown) {
    co_return Status::Ok();
  }
  // A drop is only a candidate, because a concurrent version may name the chunk (rule 10 of
  // doc/design/local-first.md). That version's own end queues it again.
  if (need == ReferenceKeeper::Need::kNone) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_survivor, store->Contains(survivor));
    if (is_survivor) {
      // Nobody counts on the copy of a thin member.
      if (!shared_.caches() && !CoversAll(shared_.journal->extent().floor, RecordsOf(drop))) {
        co_return Status::Ok();
      }
      writes.push_back(replication::WriteOf(survivor, std::nullopt));
    }
    replication::pb::DropChunkRequest request;
    request.set_id(drop.reference().id());
    *request.add_refs() = drop.reference().ref();
    *request.mutable_stamp() = replication::ToProto(kLatestStamp);
    const Status dropped = co_await shared_.chunks->Drop(std::move(request));
    KVFS_CO_RETURN_IF_ERROR(dropped);
  } else if (!shared_.caches() && !AreAllWhole(shared_)) {
    writes.push_back(replication::WriteOf(survivor, stored));
  }
  co_return store->Apply(std::move(writes), {}).status();
}

}  // namespace kvfs::journal
