#include "kvcore/replication/quorum/reach.h"

#include <algorithm>

namespace kvfs::replication {
namespace {

// What was learnt so many retries ago says nothing any more.
constexpr int64_t kFreshRetries = 10;

}  // namespace

bool Reach::Asked(uint32_t partition, const Electorate& electorate, env::NodeId self,
                  const std::set<env::NodeId>& sound, int64_t began, int64_t now) {
  Partition& record = partitions_[partition];
  record.asked = now;
  if (electorate.HasMajority(
          [&](env::NodeId home) { return home == self || sound.contains(home); })) {
    record.is_without = false;
    return true;
  }
  if (!record.is_without) {
    // Since when none of those who did not answer has been heard; one that answers, but not for
    // this partition, may have done so until now.
    record.is_without = true;
    record.since = INT64_MIN;
    for (const env::NodeId home : electorate.homes) {
      if (home == self || sound.contains(home)) {
        continue;
      }
      record.since =
          std::max(record.since, std::min(began, health_(home).silent_since.value_or(began)));
    }
  }
  return false;
}

bool Reach::IsWithout(uint32_t partition, const Electorate& electorate, env::NodeId self,
                      int64_t now) const {
  if (!electorate.HasMajority(
          [&](env::NodeId home) { return home == self || !health_(home).is_unreachable; })) {
    return true;
  }
  const auto found = partitions_.find(partition);
  return found != partitions_.end() && found->second.is_without &&
         now - found->second.since >= options_.degrade_after_micros &&
         now - found->second.asked <= kFreshRetries * options_.retry_micros;
}

bool Reach::IsDue(uint32_t partition, int64_t now) const {
  const auto found = partitions_.find(partition);
  return found == partitions_.end() || now - found->second.asked >= options_.retry_micros;
}

}  // namespace kvfs::replication
