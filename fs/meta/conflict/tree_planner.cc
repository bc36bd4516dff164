// Plans what concerns a directory's place in the tree: cycles, and counts of subdirectories.
#include <algorithm>
#include <set>
#include "fs/meta/conflict/goals.h"
#include "fs/meta/conflict/notes.h"
#include "fs/meta/conflict/places.h"
#include "fs/meta/model/conflict_items.h"

namespace kvfs::fs::resolver {
namespace {

Planned<Plan> PlanCount(const Snapshot& snapshot, Ino ino) {
  KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(DirectoryRef(ino)));
  if (items.record == nullptr || HasSiblings(items.record)) {
    return Plan();  // the job that resolves the record counts again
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

Planned<Plan> PlanMoveToLostAndFound(const Snapshot& snapshot, LoadedInode directory) {
  const InodeRef ref = directory.ref;
  KVFS_ASSIGN_OR_RETURN(const Place from,
                        FindPlace(snapshot, ref.ino, {directory.record.sole_link()}));
  KVFS_ASSIGN_OR_RETURN(const Place to, ChoosePlace(snapshot, ref, {}, {}));
  Plan plan;
  if (from.parent() == to.parent()) {
    return plan;
  }
  pb::ConflictNote note = NewNote(pb::ConflictNote::RESCUED, ref);
  AddVersion({.time = directory.record.ctime().set_at()}, {}, ref.ino, to.link, &note);
  PutNote(std::move(note), &plan.changes);
  EraseEntries({from}, &plan.changes);
  PutEntry(snapshot, ref, directory.record.mode(), to, /*rewrite=*/false, &plan.changes);
  *directory.record.mutable_sole_link() = to.link;
  plan.changes.Update(directory);
  plan.stages = {{CountSubdirectories(from.parent()), CountSubdirectories(to.parent())}};
  return plan;
}

Planned<Plan> PlanCycle(const Snapshot& snapshot, Ino ino, VersionStamp stamp) {
  KVFS_ASSIGN_OR_RETURN(std::vector<CycleMember> cycle, FindCycle(snapshot, ino));
  if (cycle.empty()) {
    return Plan();
  }
  cycle.front().stamp = stamp;
  const auto order = [](const CycleMember& member) { return std::pair(member.stamp, member.ino); };
  const Ino victim = std::ranges::max(cycle, {}, order).ino;
  KVFS_ASSIGN_OR_RETURN(auto directory, snapshot.Inode(DirectoryRef(victim)));
  if (directory->in_conflict) {
    return After(ResolveDirectory(victim, {}));
  }
  KVFS_ASSIGN_OR_RETURN(Plan plan, PlanMoveToLostAndFound(snapshot, std::move(*directory)));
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

Goal BreakCycle(Ino ino, VersionStamp stamp) {
  return {[ino, stamp](const Snapshot& snapshot) { return PlanCycle(snapshot, ino, stamp); },
          "cycle " + std::to_string(ino)};
}

}  // namespace kvfs::fs::resolver
