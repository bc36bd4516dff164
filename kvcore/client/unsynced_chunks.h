// UnsyncedChunks: the partitions in which a client has put chunks that may not be on the disks yet.
// They count as such until a sync has ended that began after the put. Owned by the ClusterClient;
// thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <vector>

namespace kvfs::client {

class UnsyncedChunks {
 public:
  // In the place of a partition: a fallback may have it, which is any node.
  static constexpr uint32_t kAnywhere = UINT32_MAX;

  struct Seen {
    std::vector<uint32_t> partitions;  // ascending
    uint64_t puts = 0;
  };

  void Add(uint32_t partition) {
    std::lock_guard lock(mutex_);
    last_put_[partition] = ++puts_;
  }
  Seen BeforeSync() const {
    std::lock_guard lock(mutex_);
    Seen seen{.partitions = {}, .puts = puts_};
    for (const auto& [partition, put] : last_put_) {
      seen.partitions.push_back(partition);
    }
    return seen;
  }
  void Synced(const Seen& seen) {
    std::lock_guard lock(mutex_);
    std::erase_if(last_put_, [&](const auto& last) { return last.second <= seen.puts; });
  }

 private:
  mutable std::mutex mutex_;  // guards the rest
  uint64_t puts_ = 0;
  std::map<uint32_t, uint64_t> last_put_;
};

}  // namespace kvfs::client
