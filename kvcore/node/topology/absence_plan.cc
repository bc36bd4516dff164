#include "kvcore/node/topology/absence_plan.h"

#include <algorithm>

namespace kvfs::node {
namespace {

bool StoresContent(const ring::Member& member) { return member.weight > 0 && !member.is_thin; }

// That is more likely a switch or a power line than several disks, and the copies would not fit
// into distinct zones.
bool IsZoneDown(const ring::Layout& layout, const ring::Member& dead, const AbsenceFacts& facts) {
  size_t members = 0;
  for (const ring::Member& member : layout.members()) {
    if (member.datacentre == dead.datacentre && member.zone == dead.zone) {
      if (facts.alive.contains(member.node)) {
        return false;
      }
      ++members;
    }
  }
  return !dead.zone.empty() && members > 1;
}

// Copies stay in their datacentre, so one that is cut off as a whole has nobody to take them.
bool HasSuccessors(const ring::Layout& layout, const ring::Member& dead,
                   const AbsenceFacts& facts) {
  const auto alive = std::ranges::count_if(layout.members(), [&](const ring::Member& member) {
    return member.datacentre == dead.datacentre && StoresContent(member) &&
           facts.alive.contains(member.node);
  });
  const auto datacentre =
      std::ranges::find(layout.spec().datacentres, dead.datacentre, &ring::Datacentre::name);
  return alive >= datacentre->replication_factor;
}

// A transition without these would not end, and would take the quorum from more partitions.
bool HasAllMajorities(const ring::Layout& layout, const std::set<env::NodeId>& alive) {
  const auto has_majority = [&alive](const std::vector<env::NodeId>& nodes) {
    const auto count =
        std::ranges::count_if(nodes, [&](auto node) { return alive.contains(node); });
    return 2 * count > std::ssize(nodes);
  };
  std::vector<env::NodeId> members;
  for (const ring::Member& member : layout.members()) {
    members.push_back(member.node);
  }
  for (uint32_t partition = 0; partition < layout.partition_count(); ++partition) {
    if (!has_majority(layout.PreferenceList(partition)) ||
        !has_majority(layout.ChunkReplicas(partition))) {
      return false;
    }
  }
  return has_majority(members);
}

std::vector<ring::Change> ReturnsTo(const ring::Layout& layout, const AbsenceFacts& facts) {
  std::vector<ring::Change> changes;
  for (const ring::Member& absentee : layout.spec().absentees) {
    if (facts.alive.contains(absentee.node)) {
      changes.push_back({.kind = ring::Change::Kind::kJoin, .member = absentee});
    }
  }
  return changes;
}

std::vector<ring::Change> AbsencesFrom(const ring::Layout& layout, const AbsenceFacts& facts) {
  std::vector<ring::Change> changes;
  for (const ring::Member& member : layout.members()) {
    if (facts.long_dead.contains(member.node) && StoresContent(member) &&
        !IsZoneDown(layout, member, facts) && HasSuccessors(layout, member, facts)) {
      changes.push_back({.kind = ring::Change::Kind::kAbsent, .member = member});
    }
  }
  return changes;
}

}  // namespace

std::optional<ring::Plan> PlanAbsences(const ring::Layout& layout, const AbsenceFacts& facts) {
  std::vector<ring::Change> changes = ReturnsTo(layout, facts);
  if (changes.empty()) {
    changes = AbsencesFrom(layout, facts);
  }
  if (changes.empty() || !HasAllMajorities(layout, facts.alive)) {
    return std::nullopt;
  }
  Result<ring::Plan> plan = ring::PlanChange(layout, changes);
  if (!plan.ok() || !HasAllMajorities(plan->next, facts.alive)) {
    return std::nullopt;
  }
  return std::move(*plan);
}

std::optional<env::NodeId> FindCrowdedNode(const ring::Plan& plan, uint64_t bytes_per_partition,
                                           const SpaceByNode& spaces) {
  constexpr uint64_t kFreePart = 20;  // of the disk, for the writes meanwhile
  std::map<env::NodeId, uint64_t> incoming;
  for (const ring::Transfer& transfer : plan.transfers) {
    incoming[transfer.to] += bytes_per_partition;
  }
  for (const auto& [node, space] : spaces) {
    if (incoming.contains(node) &&
        space.available_bytes < incoming[node] + space.total_bytes / kFreePart) {
      return node;
    }
  }
  return std::nullopt;
}

}  // namespace kvfs::node
