// Plans the stored jobs of conflict resolution (doc/formats/filesystem.md).
#include <algorithm>
#include <map>
#include <set>
#include "fs/model/conflict_items.h"
#include "fs/model/lineage.h"
#include "fs/model/look_again.h"
#include "fs/model/quota_item.h"
#include "fs/names/ancestor_keeper.h"
#include "fs/resolver/goals.h"
#include "fs/resolver/snapshot.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs::resolver {
namespace {

using keys::WorkKind;

// Gives the job of a contested name time to use an ancestor.
constexpr int64_t kKeepAncestorsMillis = 60'000;
// While its keys are not fully merged, a job runs this often, for the replicas that are reachable.
constexpr uint32_t kRechecks = kLookAgainMillis.size();
constexpr size_t kItemStages = 5;  // in the result of PlanItems()

bool Is(const client::WorkKey& key, WorkKind kind) {
  return key.kind == static_cast<uint8_t>(kind);
}

// Returns the inode that an item belongs to, unless it is an entry or of the directory alone.
std::optional<Ino> InodeOfItem(ByteView ck) {
  switch (static_cast<keys::Tag>(ck.front())) {
    case keys::Tag::kInode:
    case keys::Tag::kInline:
    case keys::Tag::kLink:
    case keys::Tag::kXattr:
    case keys::Tag::kBlock: {
      Ino ino = 0;
      ck.remove_prefix(1);
      return GetBigEndian64(&ck, &ino) ? std::optional(ino) : std::nullopt;
    }
    default:
      return std::nullopt;
  }
}

// Moves of directories change this item to exclude each other. Its value means nothing.
Goal ResolveMoveMark(Ino home) {
  return {[home](const Snapshot& snapshot) -> Planned<Plan> {
    KVFS_ASSIGN_OR_RETURN(const ItemPointer mark, snapshot.Get(home, keys::Moves()));
    Plan plan;
    if (HasSiblings(mark)) {
      plan.changes.AssertVersion(home, keys::Moves(), mark->version);
      plan.changes.Put(home, keys::Moves(), {});
    }
    return plan;
  }};
}

Goal ResolveQuota(Ino home) {
  return {[home](const Snapshot& snapshot) -> Planned<Plan> {
    KVFS_ASSIGN_OR_RETURN(const ItemPointer item, snapshot.Get(home, keys::Quota()));
    Plan plan;
    if (HasSiblings(item)) {
      KVFS_ASSIGN_OR_RETURN(const pb::Quota quota, Decoded(MergedQuota(*item)));
      plan.changes.AssertVersion(home, keys::Quota(), item->version);
      plan.changes.Put(home, keys::Quota(), quota.SerializeAsString());
      PutRecountJob(home, snapshot.now_millis(), &plan.changes);
    }
    return plan;
  }};
}

// The directory comes first, since its entries need it, and records before the names.
Plan PlanItems(Ino home, const pb::SettleWork& work) {
  std::vector<Goal> directory{ResolveDirectory(home, {})};
  std::vector<Goal> files;
  std::vector<Goal> names;
  std::set<Ino> seen{home};
  for (const Bytes& ck : work.cks()) {
    if (ck.starts_with(keys::DentryPrefix())) {
      names.push_back(ResolveName(home, ck));
    } else if (ck == keys::Quota()) {
      directory.push_back(ResolveQuota(home));
    } else if (ck == keys::Moves()) {
      directory.push_back(ResolveMoveMark(home));
    } else if (const auto ino = ck.empty() ? std::nullopt : InodeOfItem(ck);
               ino && seen.insert(*ino).second) {
      files.push_back(ResolveFile({.ino = *ino, .home = home}, {}));
    }
  }
  std::map<std::pair<Ino, Ino>, std::vector<pb::Link>> hints;
  for (const pb::SettleWork::Hint& hint : work.hints()) {
    hints[{hint.ino(), hint.home()}].push_back(hint.place());
  }
  std::vector<Goal> hinted;
  for (auto& [inode, links] : hints) {
    hinted.push_back(ResolveInode({.ino = inode.first, .home = inode.second}, std::move(links)));
  }
  return {.stages = {std::move(directory),
                     std::move(files),
                     std::move(names),
                     std::move(hinted),
                     {CountSubdirectories(home)}}};
}

// The items that a merge job or a re-check lists, and the job's directory.
struct ListedItems {
  InodeRef ref;
  pb::SettleWork work{};
};

Planned<ListedItems> ItemsOfJob(const client::WorkItem& job) {
  if (Is(job.key, WorkKind::kSettle)) {
    const auto ref = keys::ParseWorkId(job.key.id);
    ListedItems listed{ref.value_or(InodeRef())};
    if (!ref.has_value() || !listed.work.ParseFromString(job.value)) {
      return Fail(EIO);
    }
    return listed;
  }
  ListedItems listed{DirectoryRef(keys::HomeOfPk(job.key.id).value())};
  KVFS_ASSIGN_OR_RETURN(const auto merged, Decoded(client::DecodeMergedWork(job.value)));
  listed.work.set_all(merged.all);
  for (const client::MergedItem& item : merged.items) {
    listed.work.add_cks(item.ck);
  }
  return listed;
}

// The other keys hold conflict notes, which are the same on all sides.
bool ListsItems(const client::WorkKey& key) {
  return Is(key, WorkKind::kSettle) ||
         (key.kind == client::kMergedWork && keys::HomeOfPk(key.id).has_value());
}

// The other halves of these changes may be merged later, so a job stays until that cannot happen.
Planned<Plan> PlanRecheck(const Snapshot& snapshot, const client::WorkItem& job,
                          const Outcome& outcome, bool is_final) {
  KVFS_ASSIGN_OR_RETURN(ListedItems listed, ItemsOfJob(job));
  Plan plan;
  plan.changes.AllowReserve();
  plan.changes.EraseWork(listed.ref.home, job.key);
  if (is_final && outcome.error.ok()) {
    return plan;
  }
  const uint32_t done =
      std::min(listed.work.attempt(), outcome.error.ok() ? kRechecks : kRechecks - 1);
  const int64_t pause = kLookAgainMillis[done < kRechecks ? done : 0];
  client::WorkKey next = keys::Work(WorkKind::kSettle, listed.ref, snapshot.now_millis() + pause);
  if (Is(job.key, WorkKind::kSettle)) {
    next.id = job.key.id;
  } else {  // several merges of one directory can be resolved at one moment
    PutFixed64(&next.id, static_cast<uint64_t>(job.key.due_millis));
  }
  listed.work.set_attempt(done + 1);
  listed.work.mutable_awaits()->Assign(outcome.directories.begin(), outcome.directories.end());
  plan.changes.PutWork(listed.ref.home, std::move(next), listed.work.SerializeAsString());
  return plan;
}

Plan PlanDelay(client::WorkKey key, Ino home, int64_t due_millis) {
  Plan plan;
  plan.changes.AllowReserve();
  plan.changes.EraseWork(home, key);
  key.due_millis = due_millis;
  plan.changes.PutWork(home, std::move(key));
  return plan;
}

// Erases what was kept of a removed directory, once no side can need it.
Planned<Plan> PlanTombstoneJob(const Snapshot& snapshot, const client::WorkKey& key, Ino ino) {
  KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(DirectoryRef(ino)));
  Plan plan;
  plan.changes.AllowReserve();
  plan.changes.EraseWork(ino, key);
  if (items.tombstone != nullptr) {
    KVFS_ASSIGN_OR_RETURN(const auto removals, Decoded(RecordVersions(*items.tombstone)));
    if (std::ranges::any_of(removals, [&key](const RecordVersion& removal) {
          return removal.record.orphan_due_millis() > key.due_millis;
        })) {
      return plan;  // a later removal has a job of its own
    }
  }
  plan.changes.AssertVersion(ino, keys::Grave(), VersionOf(items.tombstone));
  plan.changes.Erase(ino, keys::Grave());
  if (items.record == nullptr) {
    KVFS_ASSIGN_OR_RETURN(const Items* xattrs, snapshot.Scan({ino, keys::XattrPrefix(ino)}));
    plan.changes.AssertAbsent(ino, keys::Self());
    for (const client::Item& item : *xattrs) {
      plan.changes.Erase(ino, item.ck);
    }
  }
  return plan;
}

// All sides have met. Once the file is resolved, nothing needs the content that they began with.
Planned<Plan> PlanAncestorsJob(const Snapshot& snapshot, const client::WorkItem& job,
                               InodeRef ref) {
  constexpr uint32_t kMaxErasedAncestors = 1000;
  if (job.value == kOfSuccessor) {  // the conflict would be over a name that the job does not know
    return PlanDelay(job.key, ref.home, snapshot.now_millis() + kKeepAncestorsMillis);
  }
  KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(ref));
  if (HasSiblings(items.record)) {
    return After(ResolveInode(ref));
  }
  KVFS_ASSIGN_OR_RETURN(const Items* kept, snapshot.Scan({ref.home, keys::AncestorPrefix(ref.ino),
                                                          kMaxErasedAncestors}));
  Plan plan;
  plan.changes.AllowReserve();
  for (const client::Item& item : *kept) {
    plan.changes.Erase(ref.home, item.ck);
  }
  if (kept->size() < kMaxErasedAncestors) {
    plan.changes.EraseWork(ref.home, job.key);
  }
  return plan;
}

Planned<Plan> PlanJob(const Snapshot& snapshot, const client::WorkItem& job) {
  if (ListsItems(job.key)) {
    KVFS_ASSIGN_OR_RETURN(ListedItems listed, ItemsOfJob(job));
    if (listed.work.all()) {
      KVFS_ASSIGN_OR_RETURN(const Items* all, snapshot.Scan({listed.ref.home, {}}));
      for (const client::Item& item : *all) {
        listed.work.add_cks(item.ck);
      }
    }
    return PlanItems(listed.ref.home, listed.work);
  }
  if (job.key.kind == client::kMergedWork) {
    return Plan();
  }
  if (Is(job.key, WorkKind::kUnite)) {
    const auto pair = keys::ParseUniteId(job.key.id);
    if (!pair.has_value()) {
      return Fail(EIO);
    }
    // Last, because a rename fails on a record with siblings, which the other jobs resolve.
    Plan plan = {.stages = std::vector<std::vector<Goal>>(kItemStages)};
    plan.stages.push_back({UniteDirectories(pair->first, pair->second)});
    return plan;
  }
  const auto ref = keys::ParseWorkId(job.key.id);
  if (!ref.has_value()) {
    return Fail(EIO);
  }
  if (Is(job.key, WorkKind::kMoved)) {  // after the records, which say where each directory is
    return Plan{.stages = {{}, {BreakCycle(ref->ino)}}};
  }
  if (job.key.kind == client::kReferenceWork) {
    return PlanReferenceJob(snapshot, job, *ref);
  }
  if (Is(job.key, WorkKind::kCompare)) {
    return PlanCompareJob(snapshot, job, *ref);
  }
  return Is(job.key, WorkKind::kGrave) ? PlanTombstoneJob(snapshot, job.key, ref->home)
                                       : PlanAncestorsJob(snapshot, job, *ref);
}

Planned<Plan> PlanEndOfJob(const Snapshot& snapshot, const client::WorkItem& job,
                           const Outcome& outcome, bool is_final) {
  if (ListsItems(job.key)) {
    return PlanRecheck(snapshot, job, outcome, is_final);
  }
  const bool is_postponed = outcome.error == kPostponed;
  Plan plan;
  plan.changes.AllowReserve();
  if (job.key.kind == client::kMergedWork) {
    plan.changes.EraseWorkOfKey(job.key.id, job.key);
  } else if (Is(job.key, WorkKind::kUnite)) {
    const Ino to = keys::ParseUniteId(job.key.id).value().second;
    if (is_postponed) {
      return PlanDelay(job.key, to, snapshot.now_millis() + kLookAgainMillis[0]);
    }
    plan.changes.EraseWork(to, job.key);
  } else if (Is(job.key, WorkKind::kMoved) && !is_postponed) {
    plan.changes.EraseWork(keys::ParseWorkId(job.key.id).value().home, job.key);
  } else {
    plan.is_incomplete = is_postponed;  // the other kinds erase themselves with their work
  }
  return plan;
}

}  // namespace

Goal ResolveItems(Ino home, std::vector<Bytes> cks) {
  pb::SettleWork work;
  work.mutable_cks()->Add(cks.begin(), cks.end());
  return {[home, work](const Snapshot&) -> Planned<Plan> { return PlanItems(home, work); }};
}

bool IsResolverJob(const client::WorkKey& key) {
  return IsUrgentJob(key) || Is(key, WorkKind::kSettle) || Is(key, WorkKind::kCompare) ||
         Is(key, WorkKind::kGrave) || Is(key, WorkKind::kAncestors) ||
         key.kind == client::kReferenceWork;
}

bool IsUrgentJob(const client::WorkKey& key) {
  return key.kind == client::kMergedWork || Is(key, WorkKind::kUnite) || Is(key, WorkKind::kMoved);
}

AwaitedKeys AwaitedBy(const client::WorkItem& job) {
  const auto ref = keys::ParseWorkId(job.key.id);
  if (IsUrgentJob(job.key) || Is(job.key, WorkKind::kCompare) || !ref.has_value()) {
    return {};
  }
  if (!Is(job.key, WorkKind::kSettle)) {
    return {.directories = {ref->home}, .runs_meanwhile = false};
  }
  const Planned<ListedItems> listed = ItemsOfJob(job);
  if (!listed.ok()) {
    return {};  // running it reports the damage
  }
  const auto& awaits = listed->work.awaits();
  return {.directories = {awaits.begin(), awaits.end()},
          .runs_meanwhile = listed->work.attempt() <= kRechecks};
}

Goal RunJob(const client::WorkItem& job) {
  assert(IsResolverJob(job.key));
  return {[job](const Snapshot& snapshot) { return PlanJob(snapshot, job); }};
}

Goal FinishJob(const client::WorkItem& job, Outcome outcome, bool is_final) {
  return {[job, outcome = std::move(outcome), is_final](const Snapshot& snapshot) {
    return PlanEndOfJob(snapshot, job, outcome, is_final);
  }};
}

}  // namespace kvfs::fs::resolver
