// FeatureTable: a cluster's feature level, and each node's version and consent to a higher level.
// Tables merge in any order, so an upgrade needs no moment at which a majority is up. Pure.
#pragma once

#include <compare>
#include <map>
#include <set>
#include <string>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/env/message_bus.h"
#include "kvcore/model/feature_level.h"

namespace kvfs::node {

using replication::FeatureLevel;
using replication::kBaseFeatureLevel;
using replication::kOldestClusterLevel;
using replication::kUndecidedFeatureLevel;

// The program that a node runs.
struct Program {
  std::string version;
  FeatureLevel max_level = replication::kNewestFeatureLevel;

  auto operator<=>(const Program&) const = default;
};

struct FeatureTable {
  // Of two entries for one node, the greater is kept.
  struct Entry {
    uint64_t stamp = 0;  // rises with each change
    Program program;
    // The node's store refuses programs below this level. At most program.max_level.
    FeatureLevel consent = kBaseFeatureLevel;

    auto operator<=>(const Entry&) const = default;
  };

  FeatureLevel level = kUndecidedFeatureLevel;   // never falls
  FeatureLevel target = kUndecidedFeatureLevel;  // never falls; at least `level` after Advance()
  std::map<env::NodeId, Entry> nodes;

  bool operator==(const FeatureTable&) const = default;

  void Merge(const FeatureTable& other);
  // Takes the steps that are up to `self`: it consents to the target, and raises the level as far
  // as all `members` allow.
  void Advance(env::NodeId self, const Program& program, const std::set<env::NodeId>& members);
  // Returns the members that have not consented to the target. Once that is reached, returns those
  // that were last seen with a program that does not know it, or never.
  std::set<env::NodeId> Awaited(std::set<env::NodeId> members) const;
};

// Equal tables have equal encodings. The empty string is the table of a new store.
Bytes EncodeFeatureTable(const FeatureTable& table);
// Takes untrusted input, and fails with kCorruption.
Result<FeatureTable> DecodeFeatureTable(const Bytes& encoded);

}  // namespace kvfs::node
