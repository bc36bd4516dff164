// KvQuorum: R or W of `kvfs-admin kv`, as the replicas of one partition that must answer. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "kvcore/base/status.h"
#include "kvcore/replication/quorum/placement.h"

namespace kvfs::ops {

class KvQuorum {
 public:
  enum class Use : uint8_t { kRead, kWrite };

  // Parses a number or the name of a level; empty is a majority. `datacentre` is the coordinator's.
  // kInvalidArgument: it is neither, or a number outside 1..N.
  static Result<KvQuorum> Parse(std::string_view text, Use use, std::string_view datacentre,
                                const replication::Electorate& replicas);

  bool IsMetBy(const std::set<env::NodeId>& answered) const;
  // Returns "reached 1 of 3 replicas, and W=2 needs 2 (missing: node 2, node 3)".
  std::string DescribeShortfall(const std::set<env::NodeId>& answered) const;

  // Whether a majority must answer. Only then is a read sure to see the latest write.
  bool needs_majority() const { return needs_majority_; }
  // Whether some majority is not enough.
  bool exceeds_majority() const;
  // Says so if W was raised to a majority; else empty.
  const std::string& note() const { return note_; }
  const replication::Electorate& replicas() const { return replicas_; }

 private:
  replication::Electorate replicas_;
  std::optional<replication::Electorate> by_site_;  // of a level that counts by datacentre
  size_t count_ = 0;                                // the least number, wherever they are
  bool needs_majority_ = false;
  std::string name_;  // "W=2"
  std::string note_;
};

}  // namespace kvfs::ops
