// Reach: since when this node has been without a majority of a partition's homes. The failure
// detector says which peers are unreachable; this adds the homes that answer but cannot serve the
// partition. Pure; the caller serialises and brings the time.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "kvcore/env/message_bus.h"
#include "kvcore/replication/quorum/failure_detector.h"
#include "kvcore/replication/quorum/placement.h"

namespace kvfs::replication {

struct ReachOptions {
  // Without a majority for this long, a home takes transactions in alone. 100 ms .. 1 min.
  int64_t degrade_after_micros = 1'500'000;
  // How often a partition without a majority is tried again. 50 ms .. 10 s.
  int64_t retry_micros = 500'000;
};

class Reach {
 public:
  using Health = std::function<PeerHealth(env::NodeId)>;

  Reach(const ReachOptions& options, Health health)
      : options_(options), health_(std::move(health)) {}

  // All homes but `self` were asked at `began`; these said that they can answer for the partition.
  // True: with `self` they are a majority.
  bool Asked(uint32_t partition, const Electorate& electorate, env::NodeId self,
             const std::set<env::NodeId>& sound, int64_t began, int64_t now);
  // Without a majority for long enough, by what the homes answered to anybody lately.
  bool IsWithout(uint32_t partition, const Electorate& electorate, env::NodeId self,
                 int64_t now) const;
  // It is time to ask the homes of the partition again.
  bool IsDue(uint32_t partition, int64_t now) const;

 private:
  struct Partition {
    bool is_without = false;
    int64_t since = 0;
    int64_t asked = INT64_MIN / 2;
  };

  const ReachOptions options_;
  const Health health_;
  std::map<uint32_t, Partition> partitions_;
};

}  // namespace kvfs::replication
