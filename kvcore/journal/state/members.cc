#include "kvcore/journal/state/members.h"

#include <set>

#include "kvcore/model/keys.h"

namespace kvfs::journal {
namespace {

MemberSet ReadVoters(const replication::Placement& placement, uint32_t partitions) {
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
  members.voters.version = version;
  members.voters.sets.emplace_back(before.begin(), before.end());
  if (after != before) {
    members.voters.sets.emplace_back(after.begin(), after.end());
  }
  before.merge(after);
  members.voters.homes.assign(before.begin(), before.end());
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

void SetKeepsChunks(env::NodeId node, bool keeps, replication::Electorate* content) {
  const auto update = [&](std::vector<env::NodeId>& nodes) {
    std::erase(nodes, node);
    if (keeps) {
      nodes.push_back(node);
    }
  };
  update(content->homes);
  std::ranges::for_each(content->sets, update);
}

void SetStorage(env::NodeId node, Storage storage, MemberSet* members) {
  members->thin.erase(node);
  if (storage == Storage::kThin) {
    members->thin.insert(node);
  } else if (storage == Storage::kFilling) {
    members->filling.insert(node);
  }
  SetKeepsChunks(node, storage == Storage::kFilling || storage == Storage::kFull,
                 &members->content);
}

}  // namespace

std::vector<env::NodeId> MemberSet::Receivers() const {
  std::vector<env::NodeId> all = nodes;
  all.insert(all.end(), readers.begin(), readers.end());
  return all;
}

MemberSet ReadMembers(env::NodeId self, const replication::Placement& placement,
                      uint32_t partitions, Roster roster) {
  MemberSet members = ReadVoters(placement, partitions);
  const std::vector<env::NodeId> full_by_layout = members.content.homes;
  std::set<env::NodeId> nodes(members.voters.homes.begin(), members.voters.homes.end());
  for (const auto& [node, storage] : roster.listed) {
    if (node != self && roster.IsReadOnly(node)) {
      members.readers.push_back(node);
      nodes.erase(node);
      SetStorage(node, Storage::kUnlisted, &members);
    } else {
      nodes.insert(node);
      SetStorage(node, storage, &members);
    }
  }
  for (const auto& [node, millis] : roster.removed) {
    nodes.erase(node);
    SetStorage(node, Storage::kUnlisted, &members);
  }
  // Machines that were apart may each have become thin, relying on the other.
  if (members.content.homes.empty()) {
    for (const env::NodeId node : full_by_layout) {
      if (nodes.contains(node)) {
        SetStorage(node, Storage::kFilling, &members);
      }
    }
  }
  members.nodes.assign(nodes.begin(), nodes.end());
  members.roster = std::move(roster);
  return members;
}

bool Members::SetRoster(Roster roster) {
  const std::lock_guard lock(mutex_);
  if (roster == roster_) {
    return false;
  }
  roster_ = std::move(roster);
  cached_ = nullptr;
  return true;
}

std::shared_ptr<const MemberSet> Members::Get() const {
  const std::lock_guard lock(mutex_);
  // A set that was read while the layout changed is a mixture of two, and is read again.
  while (cached_ == nullptr || cached_->voters.version != placement_->Version()) {
    cached_ = std::make_shared<const MemberSet>(
        ReadMembers(self_, *placement_, partition_count(), roster_));
  }
  return cached_;
}

std::vector<env::NodeId> Members::ReplicasOf(ByteView pk) const {
  return placement_->HomesOf(replication::PartitionOf(replication::PlaceOf(pk), partition_bits_));
}

}  // namespace kvfs::journal
