#include "kvcore/ring/layout.h"

#include <algorithm>
#include <cassert>
#include <set>
#include <unordered_set>

#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"

namespace kvfs::ring {
namespace {

Status Invalid(const std::string& what) { return Status::InvalidArgument("layout: " + what); }

bool IsName(const std::string& name) { return !name.empty() && name.size() <= kMaxNameBytes; }

uint32_t MembersWithWeight(const LayoutSpec& spec, const std::string& datacentre) {
  return static_cast<uint32_t>(
      std::count_if(spec.members.begin(), spec.members.end(),
                    [&](const Member& m) { return m.weight > 0 && m.datacentre == datacentre; }));
}

Status ValidateChunkPlacement(const LayoutSpec& spec) {
  size_t storing = 0;
  size_t thin = 0;
  for (const Member& member : spec.members) {
    storing += member.weight > 0 ? 1 : 0;
    thin += member.weight > 0 && member.is_thin ? 1 : 0;
  }
  if (thin == storing) {
    return Status::InvalidArgument(
        "the last machine with all content cannot leave or become thin; first run `kvfs cache "
        "--size all` on another, or join one without --cache");
  }
  const auto caches = [&spec](const Member& member) {
    return member.weight > 0 && member.is_thin && !IsWitness(spec, member);
  };
  if (std::ranges::any_of(spec.members, caches) && ReplicaCount(spec) < storing) {
    return Invalid(
        "thin members need every node to be a replica; pass --replicas all, or give a witness a "
        "datacentre of its own");
  }
  return spec.has_keys_everywhere && storing > kMaxReplicationFactor
             ? Invalid("at most 16 nodes can store all metadata; pass --metadata-replicas same")
             : Status::Ok();
}

}  // namespace

Status Validate(const LayoutSpec& spec) {
  if (spec.partition_bits > kMaxPartitionBits) {
    return Invalid("there can be at most 65,536 partitions");
  }
  if (spec.datacentres.empty() || spec.datacentres.size() > kMaxDatacentres) {
    return Invalid("there must be 1 to 64 datacentres");
  }
  if (spec.members.empty() || spec.members.size() > kMaxMembers) {
    return Invalid("there must be 1 to 4,096 members");
  }
  std::set<std::string> names;
  for (const Datacentre& datacentre : spec.datacentres) {
    if (!IsName(datacentre.name)) {
      return Invalid("a datacentre name must be 1 to 64 bytes long");
    }
    if (!names.insert(datacentre.name).second) {
      return Invalid("datacentre " + datacentre.name + " appears twice");
    }
    if (datacentre.replication_factor > kMaxReplicationFactor) {
      return Invalid("a datacentre can have at most 16 replicas");
    }
  }
  if (spec.absentees.size() > kMaxMembers ||
      std::ranges::any_of(spec.absentees, &Member::is_thin)) {
    return Invalid("there can be at most 4,096 absent nodes, and none can be thin");
  }
  std::vector<Member> described = spec.members;
  described.insert(described.end(), spec.absentees.begin(), spec.absentees.end());
  std::unordered_set<NodeId> nodes;
  for (const Member& member : described) {
    const std::string name = "node " + std::to_string(member.node);
    if (member.node == 0 || !nodes.insert(member.node).second) {
      return Invalid(name + (member.node == 0 ? " is not a valid node id" : " appears twice"));
    }
    if (!names.contains(member.datacentre)) {
      return Invalid(name + " is in unknown datacentre " + member.datacentre);
    }
    if (member.zone.size() > kMaxNameBytes) {
      return Invalid("a zone name cannot exceed 64 bytes");
    }
    if (member.weight > kMaxWeight) {
      return Invalid(name + " has a weight above 1,000,000");
    }
  }
  if (ReplicaCount(spec) == 0) {
    return Invalid(
        "no node can store data; a datacentre with replicas needs a node with a weight above 0");
  }
  return ValidateChunkPlacement(spec);
}

bool PlacesChunksApart(const LayoutSpec& spec) {
  return spec.has_keys_everywhere || std::ranges::any_of(spec.members, &Member::is_thin);
}

bool IsWitness(const LayoutSpec& spec, const Member& member) {
  return member.is_thin && std::ranges::none_of(spec.members, [&member](const Member& other) {
           return other.datacentre == member.datacentre && other.weight > 0 && !other.is_thin;
         });
}

size_t ReplicaCount(const LayoutSpec& spec) {
  size_t count = 0;
  for (const Datacentre& datacentre : spec.datacentres) {
    count += std::min(datacentre.replication_factor, MembersWithWeight(spec, datacentre.name));
  }
  return count;
}

Layout::Layout(uint64_t number, LayoutSpec spec, std::vector<uint16_t> replicas)
    : id_{.number = number, .hash = 0},
      spec_(std::move(spec)),
      replica_count_(ReplicaCount(spec_)),
      replicas_(std::move(replicas)) {
  assert(replicas_.size() == replica_count_ * partition_count());
  const Sha256Digest digest = Sha256(Encode(*this));
  id_.hash = DecodeFixed64(reinterpret_cast<const char*>(digest.data()));
}

const Member* Layout::FindMember(NodeId node) const {
  const auto found = std::lower_bound(spec_.members.begin(), spec_.members.end(), node,
                                      [](const Member& m, NodeId n) { return m.node < n; });
  return found != spec_.members.end() && found->node == node ? &*found : nullptr;
}

const Member* Layout::FindAbsentee(NodeId node) const {
  const auto found = std::ranges::find(spec_.absentees, node, &Member::node);
  return found != spec_.absentees.end() ? &*found : nullptr;
}

std::vector<NodeId> Layout::PreferenceList(uint32_t partition) const {
  std::vector<NodeId> nodes;
  nodes.reserve(replica_count_);
  for (const uint16_t index : Replicas(partition)) {
    nodes.push_back(spec_.members[index].node);
  }
  for (size_t i = 0; spec_.has_keys_everywhere && i < spec_.members.size(); ++i) {
    const Member& member = spec_.members[(partition + i) % spec_.members.size()];
    if (member.weight > 0 && std::ranges::count(nodes, member.node) == 0) {
      nodes.push_back(member.node);
    }
  }
  return nodes;
}

std::vector<NodeId> Layout::ChunkReplicas(uint32_t partition) const {
  std::vector<NodeId> nodes;
  for (const uint16_t index : Replicas(partition)) {
    if (!spec_.members[index].is_thin) {
      nodes.push_back(spec_.members[index].node);
    }
  }
  return nodes;
}

bool Layout::KeepsChunks(NodeId node, uint32_t partition) const {
  return std::ranges::count(ChunkReplicas(partition), node) > 0;
}

bool Layout::Keeps(NodeId node, uint32_t partition) const {
  if (spec_.has_keys_everywhere) {
    const Member* const member = FindMember(node);
    return member != nullptr && member->weight > 0;
  }
  const auto replicas = Replicas(partition);
  return std::any_of(replicas.begin(), replicas.end(),
                     [&](uint16_t index) { return spec_.members[index].node == node; });
}

std::vector<uint32_t> Layout::PartitionsPerMember() const {
  std::vector<uint32_t> counts(spec_.members.size());
  for (const uint16_t index : replicas_) {
    ++counts[index];
  }
  return counts;
}

}  // namespace kvfs::ring
