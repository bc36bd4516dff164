#include "fs/resolver/deletions.h"

#include <algorithm>
#include "fs/model/lineage.h"
#include "fs/resolver/versions.h"

namespace kvfs::fs::resolver {
namespace {

// Whether the resolver has rewritten a name that is no later than the one that was removed.
bool YieldsToDeletion(const Place& place, const pb::Inode& deleted) {
  const pb::Link& removed = deleted.has_former_link() ? deleted.former_link() : deleted.last_link();
  return place.link.yields() && place.link.link_id() == removed.link_id() &&
         place.link.named_at() <= removed.named_at();
}

bool IsSuperseded(const pb::Inode& live, const pb::Inode& deleted, const Places& named) {
  const auto yields = [&](const Place& place) { return YieldsToDeletion(place, deleted); };
  const bool was_moved =
      live.ctime().set_at() < deleted.ctime().set_at() && std::ranges::any_of(named, yields);
  return (was_moved || IsReadBeforeChange(live, deleted)) && Covers(deleted, live) &&
         std::ranges::all_of(
             named, [&](const Place& place) { return place.is_provisional || yields(place); });
}

}  // namespace

bool IsDeletionFinal(const std::vector<RecordVersion>& versions, const Places& named) {
  return std::ranges::all_of(versions, [&](const RecordVersion& one) {
    return one.record.nlink() == 0 || std::ranges::any_of(versions, [&](const auto& other) {
             return other.record.nlink() == 0 && IsSuperseded(one.record, other.record, named);
           });
  });
}

void MarkUnseenChanges(const pb::Inode& last, pb::Inode* merged) {
  const bool has_more = !Covers(last, *merged) || merged->nlink() > last.nlink() ||
                        merged->sole_link().named_at() > last.sole_link().named_at() ||
                        merged->xattr_name_bytes() != last.xattr_name_bytes();
  if (has_more && merged->nlink() != 0) {
    merged->mutable_ctime()->set_set_at(merged->ctime().set_at() + 1);
  }
}

}  // namespace kvfs::fs::resolver
