#include "fs/resolver/yielding_names.h"

#include <map>
#include <tuple>

namespace kvfs::fs::resolver {
namespace {

Blocker LeaveToRival(Ino file, const pb::Link& name, Draft* draft) {
  KVFS_RETURN_IF_ERROR(draft->RemoveName(file, name));
  KVFS_ASSIGN_OR_RETURN(const auto rivals, draft->InodesAt(name));
  for (const InodeRef ref : rivals) {
    KVFS_ASSIGN_OR_RETURN(const auto stored, draft->snapshot().Inode(ref));
    // A record with siblings cannot be resolved first, since its plan may wait for this one.
    if (stored.has_value() && !stored->in_conflict && !IsDirectory(ref)) {
      KVFS_ASSIGN_OR_RETURN(Draft::Inode* const rival, draft->Get(ref));
      KVFS_ASSIGN_OR_RETURN(const auto link, draft->LinkOf(*rival, name));
      KVFS_RETURN_IF_ERROR(link.has_value() ? draft->KeepName(rival, *link) : Blocker());
    }
  }
  return {};
}

}  // namespace

Places TakeYielding(Places* named, bool do_provisional_ones_yield) {
  const auto is_tentative = [&](const Place& place) {
    return place.is_provisional && do_provisional_ones_yield;
  };
  const auto rank = [&](const Place& place) {
    return std::tuple(!is_tentative(place), place.link.named_at(), !place.link.yields());
  };
  std::map<uint64_t, const Place*> best_by_link;
  for (const Place& place : *named) {
    const Place*& best = best_by_link[place.link.link_id()];
    best = best == nullptr || rank(*best) < rank(place) ? &place : best;
  }
  Places kept;
  Places yielding;
  for (const Place& place : *named) {
    // An entry is written with one value, so at most one other claim to the name can remain.
    const bool yields = (place.link.yields() || is_tentative(place)) && place.entry != nullptr &&
                        place.entry->siblings.size() <= 2 &&
                        best_by_link[place.link.link_id()] != &place;
    (yields ? yielding : kept).push_back(place);
  }
  *named = std::move(kept);
  return yielding;
}

Blocker GiveUpNames(Ino file, const Places& names, Draft* draft) {
  EraseEntries(names, draft->changes());
  for (const Place& place : names) {
    KVFS_RETURN_IF_ERROR(HasSiblings(place.entry) ? LeaveToRival(file, place.link, draft)
                                                  : Blocker());
  }
  return {};
}

}  // namespace kvfs::fs::resolver
