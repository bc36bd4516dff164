// Placement: which nodes are the homes of a partition, and who of them has to agree. The node makes
// it from the layouts in force, which may change while it is used. Thread-safe.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "kvcore/env/message_bus.h"

namespace kvfs::replication {

// The homes of a partition, and the sets of them of each of which a majority is needed: one set or,
// while a layout takes the place of another, those of both.
struct Electorate {
  // Those of one set that stand in one datacentre.
  struct Site {
    std::string datacentre;
    std::vector<env::NodeId> homes;
  };

  Electorate() = default;
  // One set, in one place. Implicit: what does not change has nothing else to say.
  Electorate(std::vector<env::NodeId> all)  // NOLINT(google-explicit-constructor)
      : homes(std::move(all)), sets{homes}, sites{{"", homes}} {}

  // Whether those for which `holds(node)` are a majority of each set.
  template <typename Holds>
  bool HasMajority(const Holds& holds) const {
    return std::all_of(sets.begin(), sets.end(), [&](const std::vector<env::NodeId>& set) {
      return static_cast<size_t>(std::count_if(set.begin(), set.end(), holds)) > set.size() / 2;
    });
  }
  bool Includes(env::NodeId node) const {
    return std::find(homes.begin(), homes.end(), node) != homes.end();
  }

  // The datacentre that one of the homes stands in; empty if it is none.
  std::string_view SiteOf(env::NodeId node) const {
    for (const Site& site : sites) {
      if (std::find(site.homes.begin(), site.homes.end(), node) != site.homes.end()) {
        return site.datacentre;
      }
    }
    return {};
  }

  std::vector<env::NodeId> homes;  // of all sets, in order of preference
  std::vector<std::vector<env::NodeId>> sets;
  std::vector<Site> sites;  // of each set those it has homes in
  uint64_t version = 0;     // of the layouts in force, as Placement::Version
};

class Placement {
 public:
  virtual ~Placement() = default;
  // In order of preference: the first is the primary while it can be reached. At least one.
  virtual std::vector<env::NodeId> HomesOf(uint32_t partition) const = 0;
  virtual Electorate ElectorateOf(uint32_t partition) const {
    return Electorate(HomesOf(partition));
  }
  // The other nodes, in the order in which they stand in for homes that are away.
  virtual std::vector<env::NodeId> FallbacksOf(uint32_t /*partition*/) const { return {}; }
  // The replicas of the partition's chunks, which are among those of its keys.
  virtual Electorate ChunkElectorateOf(uint32_t partition) const { return ElectorateOf(partition); }
  // Whether the node is thin in a layout in force: it may cache chunks, but its copies never count.
  virtual bool IsThin(env::NodeId /*node*/) const { return false; }
  // The nodes that stand in for unreachable replicas of chunks, in order of preference.
  std::vector<env::NodeId> ChunkFallbacksOf(uint32_t partition) const {
    const Electorate replicas = ChunkElectorateOf(partition);
    std::vector<env::NodeId> nodes = FallbacksOf(partition);
    std::erase_if(nodes, [this](env::NodeId node) { return IsThin(node); });
    for (const env::NodeId node : HomesOf(partition)) {
      if (!replicas.Includes(node) && !IsThin(node)) {
        nodes.push_back(node);
      }
    }
    return nodes;
  }
  // Of the layouts in force; it grows with each change. What was counted by an older one than the
  // present does not count.
  virtual uint64_t Version() const { return 0; }
};

}  // namespace kvfs::replication
