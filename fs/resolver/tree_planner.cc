// Plans what concerns a directory's place in the tree: cycles, and counts of subdirectories.
#include <algorithm>
#include <set>
#include "fs/model/conflict_items.h"
#include "fs/resolver/goals.h"
#include "fs/resolver/move_undoing.h"
#include "fs/resolver/notes.h"
#include "fs/resolver/places.h"

namespace kvfs::fs::resolver {
namespace {

Planned<Plan> PlanCount(const Snapshot& snapshot, Ino ino) {
  KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(DirectoryRef(ino)));
  if (items.record == nullptr || HasSiblings(items.record)) {
    return Plan();  // the plan that resolves the record counts again
  }
  KVFS_ASSIGN_OR_RETURN(pb::Inode record, Decoded(DecodeInode(items.record->value())));
  KVFS_ASSIGN_OR_RETURN(const Items* entries, snapshot.Scan({ino, keys::DentryPrefix()}));
  uint64_t count = 0;
  for (const client::Item& entry : *entries) {
    std::set<Ino> directories;
    for (const client::Sibling& sibling : entry.siblings) {
      if (const auto dentry = DecodeDentry(sibling.value);
          dentry.ok() && IsDirectory(RefOf(*dentry))) {
        directories.insert(dentry->ino());
      }
    }
    count += directories.size();
  }
  Plan plan;
  if (count != record.subdirectories()) {
    record.set_subdirectories(count);
    plan.changes.Update({DirectoryRef(ino), std::move(record), items.record->version});
  }
  return plan;
}

struct CycleMember {
  VersionStamp stamp;
  Ino ino = 0;
  ItemPointer record = nullptr;
};

// Returns the directories on the cycle through `start`, beginning with it, or none.
Planned<std::vector<CycleMember>> FindCycle(const Snapshot& snapshot, Ino start) {
  std::vector<CycleMember> path;
  std::set<Ino> seen;
  for (Ino ino = start; ino != snapshot.context().root && seen.insert(ino).second;) {
    KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(DirectoryRef(ino)));
    if (items.record == nullptr) {
      break;
    }
    KVFS_ASSIGN_OR_RETURN(const auto versions, Decoded(RecordVersions(*items.record)));
    const auto latest = std::ranges::max_element(versions, {}, &RecordVersion::stamp);
    path.push_back({latest->stamp, ino, items.record});
    ino = latest->record.sole_link().parent();
    if (ino == start) {
      return path;
    }
  }
  return std::vector<CycleMember>();
}

Planned<Plan> PlanMoveOut(const Snapshot& snapshot, LoadedInode directory, Places places) {
  const InodeRef ref = directory.ref;
  KVFS_ASSIGN_OR_RETURN(const Place from,
                        FindPlace(snapshot, ref.ino, {directory.record.sole_link()}));
  KVFS_ASSIGN_OR_RETURN(const Place to, ChoosePlace(snapshot, ref, std::move(places),
                                                    {.time = directory.record.moved_at()}));
  Plan plan;
  if (from.parent() == to.parent()) {
    return plan;
  }
  pb::ConflictNote note = NewNote(pb::ConflictNote::RESCUED, ref);
  AddVersion({.time = directory.record.ctime().set_at()}, {}, ref.ino, to.link, &note);
  PutNote(std::move(note), &plan.changes);
  EraseEntries({from}, &plan.changes);
  // The two entries of the move may be merged later than its record.
  PutEntry(snapshot, ref, directory.record.mode(), to, /*rewrite=*/true, &plan.changes);
  RecheckLater(snapshot, ref, {from, to}, &plan.changes);
  *directory.record.mutable_sole_link() = to.link;
  // A third side may have a move that forms a cycle with this one.
  directory.record.set_moved_at(directory.record.has_last_link() ? snapshot.context().hybrid_now
                                                                 : 0);
  plan.changes.Update(directory);
  plan.stages = {{CountSubdirectories(from.parent()), CountSubdirectories(to.parent())}};
  return plan;
}

// One side's moves look like a cycle while only some of the records are merged. The entry that an
// outdated record names is then usually gone, or the entry of a new one is yet to come.
Blocker AwaitRestOfMoves(const Snapshot& snapshot, const std::vector<CycleMember>& cycle) {
  Places places;
  for (const CycleMember& member : cycle) {
    KVFS_ASSIGN_OR_RETURN(const pb::Inode record, Decoded(DecodeInode(member.record->value())));
    KVFS_ASSIGN_OR_RETURN(places.emplace_back(),
                          FindPlace(snapshot, member.ino, {record.sole_link()}));
  }
  KVFS_ASSIGN_OR_RETURN(const bool may_arrive,
                        MayNameArrive(snapshot, DirectoryRef(cycle.front().ino), places));
  const bool is_closed = std::ranges::all_of(
      places, [](const Place& place) { return place.is_here && !place.is_provisional; });
  return may_arrive && !is_closed ? Fail(kPostponed) : Blocker();
}

Planned<Plan> PlanCycle(const Snapshot& snapshot, Ino ino, std::optional<VersionStamp> stamp) {
  KVFS_ASSIGN_OR_RETURN(std::vector<CycleMember> cycle, FindCycle(snapshot, ino));
  if (cycle.empty()) {
    return Plan();
  }
  for (const CycleMember& member : cycle) {  // its latest version may not be the one that moved
    if (HasSiblings(member.record)) {
      return After(ResolveDirectory(member.ino, {}));
    }
  }
  KVFS_RETURN_IF_ERROR(AwaitRestOfMoves(snapshot, cycle));
  cycle.front().stamp = stamp.value_or(cycle.front().stamp);
  std::vector<pb::Inode> records;
  for (const CycleMember& member : cycle) {
    KVFS_ASSIGN_OR_RETURN(records.emplace_back(), Decoded(MergedRecord(*member.record, nullptr)));
  }
  KVFS_ASSIGN_OR_RETURN(const Undoing undone, FindMoveToUndo(snapshot, std::move(records)));
  const auto order = [](const CycleMember& member) { return std::pair(member.stamp, member.ino); };
  const Ino victim =
      undone.directory != 0 ? undone.directory : std::ranges::max(cycle, {}, order).ino;
  KVFS_ASSIGN_OR_RETURN(auto directory, snapshot.Inode(DirectoryRef(victim)));

  Places places;  // without any, it goes to lost+found
  if (undone.directory != 0) {
    KVFS_ASSIGN_OR_RETURN(places, FindOwnPlaces(snapshot, directory->ref, {}, {undone.place}));
  }
  KVFS_ASSIGN_OR_RETURN(Plan plan, PlanMoveOut(snapshot, std::move(*directory), std::move(places)));
  // Otherwise two plans could break one cycle in two places.
  for (const CycleMember& member : cycle) {
    plan.changes.AssertVersion(member.ino, keys::Self(), member.record->version);
  }
  return plan;
}

}  // namespace

Goal CountSubdirectories(Ino ino) {
  return {[ino](const Snapshot& snapshot) { return PlanCount(snapshot, ino); },
          "count " + std::to_string(ino)};
}

Goal BreakCycle(Ino ino, std::optional<VersionStamp> stamp) {
  return {[ino, stamp](const Snapshot& snapshot) { return PlanCycle(snapshot, ino, stamp); },
          "cycle " + std::to_string(ino)};
}

}  // namespace kvfs::fs::resolver
