// Members: the nodes that exchange journal records. They are the nodes that store data by the
// layout, which are also the *voters*, and those that the roster adds, less those that it removes.
// Borrows the placement. Thread-safe.
#pragma once

#include <memory>
#include <mutex>
#include <set>

#include "kvcore/base/bytes.h"
#include "kvcore/journal/state/roster.h"
#include "kvcore/replication/quorum/placement.h"

namespace kvfs::journal {

struct MemberSet {
  // In ascending order. Read-only members other than this node are only in `readers`, so no
  // decision rests on them unless it names them.
  std::vector<env::NodeId> nodes;
  std::vector<env::NodeId> readers;
  // The nodes that count towards majorities. During a layout change it has the sets of both
  // layouts.
  replication::Electorate voters;
  Roster roster;
  // Whether each voter stores every partition, which local-first mounts require.
  bool stores_everything = false;
  replication::Electorate content;  // the members that hold all chunks, or fetch them; may be empty
  std::set<env::NodeId> filling;    // those of them that may still lack some
  std::set<env::NodeId> thin;       // by the roster, or else in any layout in force

  bool Includes(env::NodeId node) const { return std::ranges::binary_search(nodes, node); }
  bool IsReadOnly(env::NodeId node) const { return roster.IsReadOnly(node); }
  // Returns the members that are to get every record: `nodes`, and then `readers`.
  std::vector<env::NodeId> Receivers() const;
  bool IsListed(env::NodeId node) const { return roster.listed.contains(node); }
  // Whether the node has voted before the present layout change, and so has a replica of the trunk.
  bool HasTrunk(env::NodeId node) const { return std::ranges::contains(voters.sets.front(), node); }
  // Whether the node is thin in all layouts in force.
  bool Caches(env::NodeId node) const { return thin.contains(node) && !content.Includes(node); }
  bool HoldsAllContent(env::NodeId node) const {
    return content.Includes(node) && !thin.contains(node) && !filling.contains(node);
  }
  // Whether a member other than `node` does.
  bool HasFullCopyBesides(env::NodeId node) const {
    return std::ranges::any_of(
        nodes, [&](env::NodeId other) { return other != node && HoldsAllContent(other); });
  }
  // Whether some member may write a record that names chunks which it lacks.
  bool has_partial_copies() const { return !thin.empty() || !filling.empty(); }
};

// Returns the members by the layouts in force and the roster, as the node `self` counts them.
MemberSet ReadMembers(env::NodeId self, const replication::Placement& placement,
                      uint32_t partitions, Roster roster);

class Members {
 public:
  Members(env::NodeId self, const replication::Placement* placement, uint32_t partition_bits)
      : self_(self), placement_(placement), partition_bits_(partition_bits) {}

  // Returns the same pointer until the layouts or the roster change.
  std::shared_ptr<const MemberSet> Get() const;
  // Returns whether it differs from the previous one.
  bool SetRoster(Roster roster);
  // Returns the key's replicas in order of preference.
  std::vector<env::NodeId> ReplicasOf(ByteView pk) const;

  const replication::Placement* placement() const { return placement_; }
  uint32_t partition_count() const { return uint32_t{1} << partition_bits_; }

 private:
  const env::NodeId self_;
  const replication::Placement* const placement_;
  const uint32_t partition_bits_;
  mutable std::mutex mutex_;  // guards the rest
  Roster roster_;
  mutable std::shared_ptr<const MemberSet> cached_;
};

}  // namespace kvfs::journal
