#include "fs/resolver/outdated_copies.h"

#include <algorithm>
#include <set>
#include "fs/model/inode_store.h"
#include "fs/model/lineage.h"
#include "fs/resolver/rivals.h"

namespace kvfs::fs::resolver {
namespace {

// A database's copy stays, because it has companions.
bool IsUntouched(const pb::Inode& copy, const Places& names) {
  const pb::Link& link = copy.sole_link();
  return copy.has_sole_link() && IsConflictName(link.name()) && !copy.has_family() &&
         copy.mtime().set_at() <= copy.conflict().time() &&
         std::ranges::contains(names, link.parent(), &Place::parent);
}

// Whether the writer of `version` overwrote or deleted the content of `copy`. A writer that has
// seen a conflict since may have replaced the winner instead, although the lineages agree.
bool Replaces(const pb::Inode& version, const pb::Inode& copy) {
  const bool is_unlinked = version.nlink() == 0 && !version.has_former_link();
  return version.content_conflicts() == copy.conflict().earlier_conflicts() &&
         RevisionOf(copy) != 0 &&
         (Precedes(copy, version) || (is_unlinked && RevisionOf(copy) == RevisionOf(version)));
}

// Returns whether the copy is gone afterwards.
Planned<bool> DropIfOutdated(InodeRef ref, const std::vector<RecordVersion>& versions,
                             const Places& names, Draft* draft) {
  KVFS_ASSIGN_OR_RETURN(const auto copy, draft->snapshot().Inode(ref));
  // A clone that an older program made has the list of its source.
  if (!copy.has_value() || copy->record.nlink() == 0 ||
      copy->record.conflict().ino() != versions.front().record.ino()) {
    return true;
  }
  if (std::ranges::none_of(
          versions, [&](const RecordVersion& one) { return Replaces(one.record, copy->record); })) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(Draft::Inode* const inode, draft->Get(ref));
  if (!IsUntouched(inode->record, names)) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const Place place,
                        FindPlace(draft->snapshot(), ref.ino, {inode->record.sole_link()}));
  if (!place.is_here) {
    return false;
  }
  KVFS_RETURN_IF_ERROR(DropLoser(inode, place.link, draft));
  return true;
}

}  // namespace

void ListCopy(Ino copy, pb::Inode* file) {
  auto* const copies = file->mutable_copies();
  if (copies->size() >= kMaxListedCopies) {
    copies->erase(copies->begin());
  }
  copies->Add(copy);
}

Blocker DropOutdatedCopies(const std::vector<RecordVersion>& versions, const Places& names,
                           pb::Inode* file, Draft* draft) {
  std::set<Ino> seen;
  file->clear_copies();
  for (const RecordVersion& version : versions) {
    for (const Ino ino : version.record.copies()) {
      if (!seen.insert(ino).second) {
        continue;
      }
      KVFS_ASSIGN_OR_RETURN(const bool is_gone, DropIfOutdated({.ino = ino, .home = file->home()},
                                                               versions, names, draft));
      if (!is_gone) {
        ListCopy(ino, file);
      }
    }
  }
  return {};
}

}  // namespace kvfs::fs::resolver
