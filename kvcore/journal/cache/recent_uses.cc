#include "kvcore/journal/cache/recent_uses.h"

#include <algorithm>
#include <vector>

namespace kvfs::journal {

void RecentUses::Touch(uint64_t ino, int64_t millis) {
  constexpr size_t kMaxFiles = 32'768;
  const std::lock_guard lock(mutex_);
  if (times_.size() >= kMaxFiles) {
    std::vector<uint64_t> times;
    for (const auto& [file, time] : times_) {
      times.push_back(time);
    }
    const auto median = times.begin() + kMaxFiles / 2;
    std::ranges::nth_element(times, median);
    std::erase_if(times_, [&](const auto& use) { return use.second <= *median; });
  }
  times_[ino] = std::max<int64_t>(millis, 1);
}

int64_t RecentUses::LastUseOf(uint64_t ino) const {
  const std::lock_guard lock(mutex_);
  return static_cast<int64_t>(CountOf(times_, ino));
}

Counts RecentUses::times() const {
  const std::lock_guard lock(mutex_);
  return times_;
}

void RecentUses::Hold(const replication::ChunkId& id) {
  constexpr size_t kMaxHeld = 256;
  const std::lock_guard lock(mutex_);
  if (const auto found = std::ranges::find(held_, id); found != held_.end()) {
    held_.erase(found);
  }
  held_.push_front(id);
  held_.resize(std::min(held_.size(), kMaxHeld));
}

bool RecentUses::IsHeld(const replication::ChunkId& id) const {
  const std::lock_guard lock(mutex_);
  return std::ranges::count(held_, id) > 0;
}

}  // namespace kvfs::journal
