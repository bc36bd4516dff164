#include "fs/resolver/removed_directories.h"

#include <algorithm>
#include "fs/model/conflict_items.h"
#include "fs/resolver/goals.h"
#include "fs/resolver/places.h"

namespace kvfs::fs::resolver {
namespace {

std::vector<Goal> CountParents(const std::vector<pb::Link>& names) {
  std::vector<Goal> counts;
  for (const pb::Link& name : names) {
    counts.push_back(CountSubdirectories(name.parent()));
  }
  return counts;
}

// Tidies the key of a directory that stays removed.
Planned<Plan> PlanRemovedDirectory(const Snapshot& snapshot, Ino ino, const InodeItems& items,
                                   const std::vector<pb::Link>& hints) {
  Plan plan;
  KVFS_RETURN_IF_ERROR(EraseDanglingEntries(snapshot, DirectoryRef(ino), hints, &plan.changes));
  if (!plan.changes.empty()) {
    plan.stages = {CountParents(hints)};
  }
  if (items.times == nullptr && !HasSiblings(items.tombstone)) {
    return plan;
  }
  plan.changes.AssertAbsent(ino, keys::Self());
  plan.changes.AssertNoneWithPrefix(ino, keys::DentryPrefix());
  if (items.times != nullptr) {  // of a side that did not know of the removal
    plan.changes.Erase(ino, keys::Times());
  }
  if (HasSiblings(items.tombstone)) {
    plan.changes.AssertVersion(ino, keys::Grave(), items.tombstone->version);
    plan.changes.Put(ino, keys::Grave(), items.tombstone->value());
  }
  return plan;
}

// Whether the record holds a program's change that the removal does not cover. Listings and the
// resolver rewrite the record too, so its mere presence says nothing.
Planned<bool> HasChangeSinceRemoval(const InodeItems& items) {
  if (items.record == nullptr) {
    return items.alive != nullptr;
  }
  KVFS_ASSIGN_OR_RETURN(const pb::Inode removed, Decoded(DecodeInode(items.tombstone->value())));
  // A record takes on the ctime of changes to the entries, which count only while an entry is left.
  uint64_t covered_until = removed.ctime().set_at();
  if (items.times != nullptr) {
    KVFS_ASSIGN_OR_RETURN(const auto times, Decoded(DecodeTimes(items.times->value())));
    covered_until = std::max(covered_until, times.ctime().set_at());
  }
  KVFS_ASSIGN_OR_RETURN(const auto versions, Decoded(RecordVersions(*items.record)));
  return std::ranges::any_of(versions, [&](const RecordVersion& one) {
    const pb::Inode& kept = one.record;
    const uint64_t changed_at = kept.ctime().set_at();
    // Xattrs have no time in the record, so they count unless it was last written for a listing.
    const bool may_have_new_xattr =
        kept.xattr_bits() != 0 && changed_at != removed.ctime().set_at() &&
        (kept.atime().set_at() <= changed_at || changed_at > removed.ctime().set_at());
    const bool has_new_quota = kept.project() == kept.ino() && removed.project() != kept.ino();
    return changed_at > covered_until || may_have_new_xattr || has_new_quota ||
           HasLaterNameOrMode(kept, removed);
  });
}

bool IsProvisionalEntry(const client::Item& entry) {
  return std::ranges::all_of(entry.siblings, [](const client::Sibling& sibling) {
    const auto dentry = DecodeDentry(sibling.value);
    return dentry.ok() && dentry->is_provisional();
  });
}

// These entries stood in for ones that the rmdir has overtaken. If an inode turns out to need its
// name, its job restores the directory.
Planned<Plan> PlanWithdrawal(const Snapshot& snapshot, Ino ino, const Items& entries,
                             const std::vector<pb::Link>& hints) {
  Plan plan{.stages = {{ResolveDirectory(ino, hints)}}};
  plan.changes.AllowReserve();
  plan.changes.AssertPresent(ino, keys::Grave());
  for (const client::Item& entry : entries) {
    const auto parts = keys::ParseDentry(entry.ck);
    if (!parts.has_value()) {
      return Fail(EIO);
    }
    plan.changes.AssertVersion(ino, entry.ck, entry.version);
    plan.changes.Erase(ino, entry.ck);
    KVFS_ASSIGN_OR_RETURN(const auto versions, Decoded(DentryVersions(entry)));
    for (const DentryVersion& version : versions) {
      RecheckLater(snapshot, RefOf(version.dentry), {{LinkAt(ino, parts->name)}}, &plan.changes);
    }
  }
  return plan;
}

Planned<Plan> PlanLateRemoval(const Snapshot& snapshot, Ino ino, const client::Item& record,
                              std::vector<pb::Link> names) {
  Plan plan;
  plan.changes.AllowReserve();
  plan.changes.AssertVersion(ino, keys::Self(), record.version);
  plan.changes.AssertNoneWithPrefix(ino, keys::DentryPrefix());
  plan.changes.Erase(ino, keys::Self());
  plan.changes.Erase(ino, keys::Alive());
  KVFS_ASSIGN_OR_RETURN(const auto versions, Decoded(RecordVersions(record)));
  for (const auto& [stamp, version] : versions) {
    names.push_back(version.sole_link());
  }
  KVFS_ASSIGN_OR_RETURN(const Places places, FindOwnPlaces(snapshot, DirectoryRef(ino), {}, names));
  EraseEntries(places, &plan.changes);
  RecheckLater(snapshot, DirectoryRef(ino), places, &plan.changes);
  plan.stages = {{ResolveDirectory(ino, names)}, CountParents(names)};
  return plan;
}

}  // namespace

bool HasLaterNameOrMode(const pb::Inode& version, const pb::Inode& other) {
  const pb::Link& name = version.sole_link();
  return version.owner_set_at() > other.owner_set_at() ||
         (!IsSameName(name, other.sole_link()) && name.named_at() >= other.sole_link().named_at());
}

Planned<std::optional<Plan>> PlanRemoval(const Snapshot& snapshot, Ino ino, const InodeItems& items,
                                         const std::vector<pb::Link>& hints) {
  constexpr uint32_t kMaxWithdrawnEntries = 8;  // each can add a partition key to the commit
  std::optional<Plan> plan;
  KVFS_ASSIGN_OR_RETURN(const bool is_vacant, IsVacant(snapshot, ino));
  if (is_vacant) {
    KVFS_ASSIGN_OR_RETURN(plan, PlanRemovedDirectory(snapshot, ino, items, hints));
    return plan;
  }
  if (items.tombstone == nullptr) {
    return plan;
  }
  KVFS_ASSIGN_OR_RETURN(const bool is_changed, HasChangeSinceRemoval(items));
  KVFS_ASSIGN_OR_RETURN(const Items* entries,
                        snapshot.Scan({ino, keys::DentryPrefix(), kMaxWithdrawnEntries}));
  if (is_changed || !std::ranges::all_of(*entries, IsProvisionalEntry)) {
    return plan;
  }
  if (entries->empty() && items.record == nullptr) {
    return Fail(kRetry);  // the last entry went between the two scans
  }
  KVFS_ASSIGN_OR_RETURN(plan, entries->empty()
                                  ? PlanLateRemoval(snapshot, ino, *items.record, hints)
                                  : PlanWithdrawal(snapshot, ino, *entries, hints));
  return plan;
}

}  // namespace kvfs::fs::resolver
