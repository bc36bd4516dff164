#include "kvcore/node/features/feature_table.h"

#include <algorithm>

#include "kvcore/proto/node.pb.h"

namespace kvfs::node {
namespace {

constexpr size_t kMaxVersionBytes = 64;

void Rewrite(FeatureTable::Entry* entry, const Program& program, FeatureLevel consent) {
  if (entry->stamp == 0 || entry->program != program || entry->consent != consent) {
    *entry = {.stamp = entry->stamp + 1, .program = program, .consent = consent};
  }
}

// Returns the highest level that all members allow, or kUndecidedFeatureLevel if one is unknown.
FeatureLevel AllowedByAll(const FeatureTable& table, const std::set<env::NodeId>& members) {
  // Merging with any older store decides the level. So if an undecided table lists all members,
  // all their stores are new, and there is no older program to keep working.
  const bool is_new_cluster = table.level == kUndecidedFeatureLevel;
  FeatureLevel allowed = UINT32_MAX;
  for (const env::NodeId member : members) {
    const auto found = table.nodes.find(member);
    if (found == table.nodes.end()) {
      return kUndecidedFeatureLevel;
    }
    const FeatureTable::Entry& entry = found->second;
    allowed = std::min(allowed, is_new_cluster ? entry.program.max_level : entry.consent);
  }
  return allowed;
}

bool IsVersionText(const Bytes& text) {
  return text.size() <= kMaxVersionBytes &&
         std::ranges::all_of(text, [](unsigned char byte) { return byte > ' ' && byte < 0x7f; });
}

}  // namespace

void FeatureTable::Merge(const FeatureTable& other) {
  level = std::max(level, other.level);
  target = std::max(target, other.target);
  for (const auto& [node, entry] : other.nodes) {
    Entry& own = nodes.try_emplace(node, entry).first->second;
    own = std::max(own, entry);
  }
}

void FeatureTable::Advance(env::NodeId self, const Program& program,
                           const std::set<env::NodeId>& members) {
  assert(!members.empty());
  if (level != kUndecidedFeatureLevel) {
    level = std::max(level, kOldestClusterLevel);
  }
  const auto consent = [&] {
    target = std::max(target, level);
    Rewrite(&nodes[self], program, std::clamp(target, kOldestClusterLevel, program.max_level));
  };
  consent();
  level = std::max(level, AllowedByAll(*this, members));
  consent();  // a new cluster gets its level without a target
}

std::set<env::NodeId> FeatureTable::Awaited(std::set<env::NodeId> members) const {
  std::erase_if(members, [this](env::NodeId member) {
    const auto found = nodes.find(member);
    if (found == nodes.end()) {
      return target == kUndecidedFeatureLevel;
    }
    return (level < target ? found->second.consent : found->second.program.max_level) >= target;
  });
  return members;
}

Bytes EncodeFeatureTable(const FeatureTable& table) {
  pb::FeatureTable message;
  message.set_level(table.level);
  message.set_target(table.target);
  for (const auto& [node, entry] : table.nodes) {
    pb::FeatureTable::Node* const row = message.add_nodes();
    row->set_node(node);
    row->set_stamp(entry.stamp);
    row->set_version(entry.program.version);
    row->set_max_level(entry.program.max_level);
    row->set_consent(entry.consent);
  }
  return message.SerializeAsString();
}

Result<FeatureTable> DecodeFeatureTable(const Bytes& encoded) {
  const Status malformed = Status::Corruption("malformed table of feature levels");
  pb::FeatureTable message;
  if (!message.ParseFromString(encoded)) {
    return malformed;
  }
  FeatureTable table{.level = message.level(), .target = message.target()};
  for (const pb::FeatureTable::Node& row : message.nodes()) {
    if (!IsVersionText(row.version()) || row.consent() > row.max_level()) {
      return malformed;
    }
    table.nodes[row.node()] = {row.stamp(), {row.version(), row.max_level()}, row.consent()};
  }
  return table;
}

}  // namespace kvfs::node
