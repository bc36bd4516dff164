// Members: the nodes that exchange journal records, which are all nodes that store data.
// Borrows the placement. Thread-safe.
#pragma once

#include <memory>
#include <mutex>
#include <set>

#include "kvcore/base/bytes.h"
#include "kvcore/replication/quorum/placement.h"

namespace kvfs::journal {

struct MemberSet {
  // In ascending order. During a layout change it has the sets of both layouts.
  replication::Electorate electorate;
  // Whether each member stores every partition, which local-first mounts require.
  bool stores_everything = false;
  replication::Electorate content;  // the replicas of chunks, if it does
  std::set<env::NodeId> thin;       // in any layout in force

  // Whether the node is thin in all layouts in force.
  bool Caches(env::NodeId node) const { return thin.contains(node) && !content.Includes(node); }
};

class Members {
 public:
  Members(const replication::Placement* placement, uint32_t partition_bits)
      : placement_(placement), partition_bits_(partition_bits) {}

  // Returns the members under the layouts in force.
  std::shared_ptr<const MemberSet> Get() const;
  // Returns the key's replicas in order of preference.
  std::vector<env::NodeId> ReplicasOf(ByteView pk) const;

  const replication::Placement* placement() const { return placement_; }
  uint32_t partition_count() const { return uint32_t{1} << partition_bits_; }

 private:
  const replication::Placement* const placement_;
  const uint32_t partition_bits_;
  mutable std::mutex mutex_;  // guards cached_
  mutable std::shared_ptr<const MemberSet> cached_;
};

}  // namespace kvfs::journal
