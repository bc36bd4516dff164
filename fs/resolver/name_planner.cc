// Plans the resolution of a name that several inodes claim.
#include <algorithm>
#include "fs/model/conflict_items.h"
#include "fs/model/sqlite_format.h"
#include "fs/resolver/databases.h"
#include "fs/resolver/goals.h"
#include "fs/resolver/notes.h"
#include "fs/resolver/rivals.h"

namespace kvfs::fs::resolver {
namespace {

// Returns one version for each inode.
std::vector<DentryVersion> WinnerFirst(std::vector<DentryVersion> versions) {
  if (versions.empty()) {
    return {};
  }
  MergedDentry merged = MergeDentry(std::move(versions));
  merged.losers.insert(merged.losers.begin(), std::move(merged.winner));
  return std::move(merged.losers);
}

// Whether a directory was removed, and the change that brings it back is not merely late.
Planned<bool> IsRemovedForGood(const Snapshot& snapshot, InodeRef ref) {
  KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(ref));
  KVFS_ASSIGN_OR_RETURN(const bool is_vacant, IsVacant(snapshot, ref.ino));
  const bool is_removed = is_vacant && items.tombstone != nullptr;
  return is_removed ? snapshot.AreMerged({ref.ino}) : is_removed;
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

// A record with siblings cannot be written, and a companion follows its database.
Blocker AwaitClaimants(const Snapshot& snapshot, const std::vector<DentryVersion>& claims,
                       const pb::Link& here) {
  if (const auto companion = sqlite::ParseCompanion(here.name())) {
    const Bytes ck = snapshot.EntryKey(companion->database);
    KVFS_ASSIGN_OR_RETURN(const ItemPointer database, snapshot.Get(here.parent(), ck));
    if (HasSiblings(database)) {
      return After(ResolveName(here.parent(), ck));
    }
  }
  for (const DentryVersion& claim : claims) {
    const InodeRef ref = RefOf(claim.dentry);
    KVFS_ASSIGN_OR_RETURN(const auto inode, snapshot.Inode(ref));
    KVFS_ASSIGN_OR_RETURN(const bool is_gone, !inode.has_value() && IsDirectory(ref)
                                                  ? IsVacant(snapshot, ref.ino)
                                                  : true);
    if (inode.has_value() ? inode->in_conflict : !is_gone) {
      return After(IsDirectory(ref) ? ResolveInode(ref) : ResolveFile(ref, {here}));
    }
    KVFS_RETURN_IF_ERROR(inode.has_value() ? AwaitDatabase(snapshot, inode->record) : Blocker());
  }
  return {};
}

// Returns the inode that keeps the name, or 0 if none does.
Planned<Ino> DecideName(const std::vector<DentryVersion>& claims, const pb::Link& here,
                        Draft* draft) {
  const Snapshot& snapshot = draft->snapshot();
  KVFS_RETURN_IF_ERROR(AwaitClaimants(snapshot, claims, here));
  std::vector<DentryVersion> staying;
  for (const DentryVersion& claim : claims) {
    KVFS_ASSIGN_OR_RETURN(const bool stays,
                          StillClaimsName(snapshot, claim, here, draft->changes()));
    if (stays) {
      staying.push_back(claim);
    } else {
      KVFS_RETURN_IF_ERROR(draft->RemoveName(claim.dentry.ino(), here));
    }
  }
  std::vector<Claim> rivals;
  for (const DentryVersion& claim : WinnerFirst(std::move(staying))) {
    rivals.push_back({RefOf(claim.dentry), claim.stamp,
                      LinkAt(here.parent(), here.name(), claim.dentry.link_id())});
  }
  KVFS_ASSIGN_OR_RETURN(const Ino winner,
                        Contest(std::move(rivals), here, Precedence::kByRank, draft));
  draft->Finish();
  return winner;
}

// Whether the inode is there, and its record has this name.
Planned<bool> HasLink(const Snapshot& snapshot, InodeRef ref, const pb::Link& name) {
  Draft reader(snapshot, /*changes=*/nullptr);
  KVFS_ASSIGN_OR_RETURN(const Draft::Inode* inode, reader.Get(ref));
  if (inode == nullptr) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const auto link, reader.LinkOf(*inode, name));
  return link.has_value() && IsSameName(*link, name);
}

// Whether HiddenNames has moved the entry here, and its inode has not taken this name since.
Planned<bool> IsSetAside(const Snapshot& snapshot, const pb::Dentry& dentry, const pb::Link& here) {
  if (dentry.claimed_name().empty()) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const bool is_own, HasLink(snapshot, RefOf(dentry), here));
  return !is_own;
}

// Lets an entry that was set aside contest its name, as if the two had met in the merge. If its
// inode has given up that name, the entry goes.
Planned<Plan> PlanReturn(const Snapshot& snapshot, const DentryVersion& aside,
                         const pb::Link& here) {
  const InodeRef ref = RefOf(aside.dentry);
  const pb::Link claimed = LinkAt(here.parent(), aside.dentry.claimed_name());
  KVFS_ASSIGN_OR_RETURN(const bool still_claims, HasLink(snapshot, ref, claimed));
  Plan plan{.stages = {{ResolveInode(ref)}, {CountSubdirectories(here.parent())}}};
  Draft draft(snapshot, &plan.changes);
  KVFS_RETURN_IF_ERROR(draft.RemoveName(ref.ino, here));
  if (!still_claims) {
    KVFS_ASSIGN_OR_RETURN(const bool is_merged, snapshot.AreMerged({ref.home}));
    if (!is_merged) {
      return Fail(kPostponed);
    }
    KVFS_ASSIGN_OR_RETURN(std::ignore, draft.Get(ref));  // makes its version a precondition
    draft.Finish();
    return plan;
  }
  KVFS_ASSIGN_OR_RETURN(const Place place, FindPlace(snapshot, ref.ino, {claimed}));
  std::vector<DentryVersion> claims;
  if (place.entry != nullptr) {
    KVFS_ASSIGN_OR_RETURN(claims, Decoded(DentryVersions(*place.entry)));
  }
  claims.push_back(aside);
  KVFS_ASSIGN_OR_RETURN(std::ignore, DecideName(WinnerFirst(std::move(claims)), claimed, &draft));
  return plan;
}

Planned<Plan> PlanName(const Snapshot& snapshot, Ino directory, const Bytes& ck) {
  KVFS_ASSIGN_OR_RETURN(const ItemPointer entry, snapshot.Get(directory, ck));
  const auto parts = keys::ParseDentry(ck);
  if (entry == nullptr || !parts.has_value()) {
    return Plan();
  }
  KVFS_ASSIGN_OR_RETURN(auto versions, Decoded(DentryVersions(*entry)));
  const std::vector<DentryVersion> claims = WinnerFirst(std::move(versions));
  const pb::Link here = LinkAt(directory, parts->name);
  KVFS_ASSIGN_OR_RETURN(const bool is_aside, claims.size() == 1
                                                 ? IsSetAside(snapshot, claims.front().dentry, here)
                                                 : false);
  if (is_aside) {
    return PlanReturn(snapshot, claims.front(), here);
  }
  Plan plan;
  Draft draft(snapshot, &plan.changes);
  const Planned<Ino> winner =
      HasSiblings(entry) ? DecideName(claims, here, &draft) : claims.front().dentry.ino();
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
