#include "kvcore/journal/sync/members.h"

#include <set>

#include "kvcore/model/keys.h"

namespace kvfs::journal {
namespace {

MemberSet ReadMembers(const replication::Placement& placement, uint32_t partitions) {
  const uint64_t version = placement.Version();
  std::set<env::NodeId> before;
  std::set<env::NodeId> after;
  size_t fewest_before = SIZE_MAX;
  size_t fewest_after = SIZE_MAX;
  for (uint32_t partition = 0; partition < partitions; ++partition) {
    const auto sets = placement.ElectorateOf(partition).sets;
    before.insert(sets.front().begin(), sets.front().end());
    after.insert(sets.back().begin(), sets.back().end());
    fewest_before = std::min(fewest_before, sets.front().size());
    fewest_after = std::min(fewest_after, sets.back().size());
  }
  MemberSet members;
  members.stores_everything = fewest_before == before.size() && fewest_after == after.size();
  members.electorate.version = version;
  members.electorate.sets.emplace_back(before.begin(), before.end());
  if (after != before) {
    members.electorate.sets.emplace_back(after.begin(), after.end());
  }
  before.merge(after);
  members.electorate.homes.assign(before.begin(), before.end());
  members.content = placement.ChunkElectorateOf(0);
  for (const env::NodeId node : before) {
    if (placement.IsThin(node)) {
      members.thin.insert(node);
    } else {
      members.stores_everything &= members.content.Includes(node);
    }
  }
  return members;
}

}  // namespace

std::shared_ptr<const MemberSet> Members::Get() const {
  const std::lock_guard lock(mutex_);
  // A set that was read while the layout changed is a mixture of two, and is read again.
  while (cached_ == nullptr || cached_->electorate.version != placement_->Version()) {
    cached_ = std::make_shared<const MemberSet>(ReadMembers(*placement_, partition_count()));
  }
  return cached_;
}

std::vector<env::NodeId> Members::ReplicasOf(ByteView pk) const {
  return placement_->HomesOf(replication::PartitionOf(replication::PlaceOf(pk), partition_bits_));
}

}  // namespace kvfs::journal
