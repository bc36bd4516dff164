// Plans the resolution of a name that several inodes claim.
#include <algorithm>
#include "fs/meta/conflict/copies.h"
#include "fs/meta/conflict/goals.h"
#include "fs/meta/conflict/notes.h"
#include "fs/meta/conflict/rivals.h"
#include "fs/meta/model/conflict_items.h"

namespace kvfs::fs::resolver {
namespace {

// Whether a directory was removed, and no side can bring it back.
Planned<bool> IsRemovedForGood(const Snapshot& snapshot, InodeRef ref) {
  KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(ref));
  KVFS_ASSIGN_OR_RETURN(const bool is_vacant, IsVacant(snapshot, ref.ino));
  return is_vacant && items.tombstone != nullptr ? snapshot.AreMerged({ref.ino}) : false;
}

// Whether a directory has another name than `here`, as its record and that entry agree.
Planned<bool> IsElsewhere(const Snapshot& snapshot, InodeRef ref, const pb::Link& here) {
  KVFS_ASSIGN_OR_RETURN(const auto inode, snapshot.Inode(ref));
  if (!inode.has_value() || IsSameName(inode->record.sole_link(), here)) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const Place own, FindPlace(snapshot, ref.ino, {inode->record.sole_link()}));
  return own.is_here;
}

// A directory that was moved here on one side and elsewhere on the other keeps only one name. If it
// stayed here, it would be united with another, and its other name would lead to the empty rest.
Planned<bool> StillClaimsName(const Snapshot& snapshot, const DentryVersion& claim,
                              const pb::Link& here, ChangeSet* changes) {
  const InodeRef ref = RefOf(claim.dentry);
  if (!IsDirectory(ref)) {
    return true;
  }
  KVFS_ASSIGN_OR_RETURN(const bool is_removed, IsRemovedForGood(snapshot, ref));
  KVFS_ASSIGN_OR_RETURN(const bool is_elsewhere, IsElsewhere(snapshot, ref, here));
  if (!is_elsewhere) {
    return !is_removed;
  }
  // The record may be older than the move to here.
  KVFS_ASSIGN_OR_RETURN(const bool is_merged, snapshot.AreMerged({ref.ino}));
  if (!is_merged) {
    return Fail(kPostponed);
  }
  pb::ConflictNote note = NewNote(pb::ConflictNote::MOVED_TWICE, ref);
  AddVersion(claim.stamp, {}, ref.ino, here, &note);
  PutNote(std::move(note), changes);
  return false;
}

// Moves the loser's link from `from` to `to`.
Blocker MoveLoser(const Snapshot& snapshot, const DentryVersion& loser, Ino winner,
                  const pb::Link& from, pb::Link to, ChangeSet* changes) {
  const InodeRef ref = RefOf(loser.dentry);
  KVFS_ASSIGN_OR_RETURN(auto inode, snapshot.Inode(ref));
  if (!inode.has_value()) {
    return Fail(kPostponed);  // its record has yet to be merged
  }
  pb::Inode& record = inode->record;
  SetOrigin(winner, loser.stamp, &record);
  if (!record.has_sole_link()) {
    KVFS_ASSIGN_OR_RETURN(const Items* links, snapshot.Scan({ref.home, keys::LinkPrefix(ref.ino)}));
    for (const client::Item& item : *links) {
      if (const auto old = DecodeLink(item.value()); old.ok() && IsSameName(*old, from)) {
        to.set_link_id(old->link_id());
        changes->Put(ref.home, item.ck, EncodeLink(to));
        changes->Update(*inode);  // its version guards the links
      }
    }
  } else if (IsSameName(record.sole_link(), from) || IsDirectory(ref)) {
    // A directory has only this name, although its record may not know of the move to here yet.
    to.set_link_id(record.sole_link().link_id());
    *record.mutable_sole_link() = to;
    changes->Update(*inode);
  }
  pb::Dentry dentry = loser.dentry;
  dentry.set_link_id(to.link_id());
  const Bytes ck = snapshot.EntryKey(to.name());
  KVFS_ASSIGN_OR_RETURN(const ItemPointer there, snapshot.Get(to.parent(), ck));
  changes->AssertVersion(to.parent(), ck, VersionOf(there));
  changes->Put(to.parent(), ck, EncodeDentry(dentry));
  return {};
}

// Drops the losers that equal the winner, and gives the others conflict names.
Blocker PlaceLosers(const Snapshot& snapshot, const MergedDentry& merged, const pb::Link& here,
                    ChangeSet* changes) {
  const InodeRef winner = RefOf(merged.winner.dentry);
  std::vector<NamedVersion> rivals{{winner, merged.winner.stamp, here}};
  bool unites = false;
  for (const DentryVersion& loser : merged.losers) {
    const InodeRef ref = RefOf(loser.dentry);
    pb::Link link = LinkAt(here.parent(), here.name(), loser.dentry.link_id());
    KVFS_ASSIGN_OR_RETURN(const bool is_dropped,
                          DropIfDuplicate(snapshot, ref, link, winner, changes));
    if (is_dropped) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(*link.mutable_name(),
                          FreeName(snapshot, here.parent(), here.name(), loser.stamp, ref.ino));
    KVFS_RETURN_IF_ERROR(MoveLoser(snapshot, loser, winner.ino, here, link, changes));
    rivals.push_back({ref, loser.stamp, std::move(link)});
    if (IsDirectory(winner) && IsDirectory(ref)) {
      unites = true;
      PutUniteJob(ref.ino, winner.ino, snapshot.now_millis(), changes);
    }
  }
  if (!unites) {
    return rivals.size() > 1 ? NoteRivals(snapshot, rivals, changes) : Blocker();
  }
  pb::ConflictNote note = NewNote(pb::ConflictNote::DIRECTORIES, winner);
  for (const NamedVersion& rival : rivals) {
    AddVersion(rival.stamp, {}, rival.ref.ino, rival.place, &note);
  }
  PutNote(std::move(note), changes);
  return {};
}

// Returns the inode that keeps the name, or 0 if none does.
Planned<Ino> DecideName(const Snapshot& snapshot, const client::Item& entry,
                        const std::vector<DentryVersion>& claims, const pb::Link& here,
                        ChangeSet* changes) {
  if (!HasSiblings(&entry)) {
    return claims.front().dentry.ino();
  }
  for (const DentryVersion& claim : claims) {  // a record with siblings cannot be written
    KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(RefOf(claim.dentry)));
    if (HasSiblings(items.record)) {
      return After(ResolveInode(RefOf(claim.dentry)));
    }
  }
  std::vector<DentryVersion> staying;
  for (const DentryVersion& claim : claims) {
    KVFS_ASSIGN_OR_RETURN(const bool stays, StillClaimsName(snapshot, claim, here, changes));
    if (stays) {
      staying.push_back(claim);
    }
  }
  changes->AssertVersion(here.parent(), entry.ck, entry.version);
  snapshot.Touch(here.parent(), changes);
  if (staying.empty()) {
    changes->Erase(here.parent(), entry.ck);
    return Ino{0};
  }
  const MergedDentry merged = MergeDentry(std::move(staying));
  changes->Put(here.parent(), entry.ck, EncodeDentry(merged.winner.dentry));
  KVFS_RETURN_IF_ERROR(PlaceLosers(snapshot, merged, here, changes));
  return merged.winner.dentry.ino();
}

Planned<Plan> PlanName(const Snapshot& snapshot, Ino directory, const Bytes& ck) {
  KVFS_ASSIGN_OR_RETURN(const ItemPointer entry, snapshot.Get(directory, ck));
  const auto parts = keys::ParseDentry(ck);
  if (entry == nullptr || !parts.has_value()) {
    return Plan();
  }
  KVFS_ASSIGN_OR_RETURN(auto versions, Decoded(DentryVersions(*entry)));
  const MergedDentry merged = MergeDentry(std::move(versions));
  std::vector<DentryVersion> claims{merged.winner};  // one for each inode
  claims.insert(claims.end(), merged.losers.begin(), merged.losers.end());
  const pb::Link here = LinkAt(directory, parts->name);
  Plan plan;
  const Planned<Ino> winner = DecideName(snapshot, *entry, claims, here, &plan.changes);
  if (!winner.ok()) {
    if (winner.error().error != kPostponed) {
      return winner.error();
    }
    plan = {.is_incomplete = true};
  }
  plan.stages.resize(2);
  for (const DentryVersion& claim : claims) {
    const InodeRef ref = RefOf(claim.dentry);
    // The winner's record must know this name.
    plan.stages[0].push_back(winner.ok() && *winner == ref.ino ? ResolveInode(ref, {here})
                                                               : ResolveInode(ref));
    if (IsDirectory(ref)) {
      plan.stages[1] = {CountSubdirectories(directory)};
    }
  }
  return plan;
}

}  // namespace

Goal ResolveName(Ino directory, Bytes ck) {
  return {[directory, ck](const Snapshot& snapshot) { return PlanName(snapshot, directory, ck); },
          "name " + std::to_string(directory) + "/" + ck};
}

}  // namespace kvfs::fs::resolver
