// ElectionBackoff: the pause before a replica tries again to become the primary of one partition.
//
// Each request that fails moves on to the next replica, which deposes the one before. If a term
// needs a state transfer to get anything done, a few requests can keep each other from finishing.
// Pure.
#pragma once

#include <algorithm>
#include <cstdint>

namespace kvfs::replication {

class ElectionBackoff {
 public:
  // Returns the pause in microseconds before an election against a rival. `random` is any number
  // that differs between the replicas and between calls.
  int64_t NextPause(int64_t now_micros, uint64_t random) {
    fruitless_ =
        now_micros - last_micros_ > kMemoryMicros ? 0 : std::min(fruitless_ + 1, kMaxDoublings);
    const int64_t longest = fruitless_ < 2 ? 0 : kUnitMicros << fruitless_;
    const auto pause = static_cast<int64_t>(random % static_cast<uint64_t>(longest + 1));
    last_micros_ = now_micros + pause;
    return pause;
  }
  // Records that a term of this replica has served a request.
  void NoteSuccess() { fruitless_ = 0; }

 private:
  static constexpr int64_t kUnitMicros = 8'000;
  static constexpr int kMaxDoublings = 7;  // about a second, half of what a client waits
  static constexpr int64_t kMemoryMicros = 5'000'000;

  int fruitless_ = 0;  // recent elections since the last success
  int64_t last_micros_ = -2 * kMemoryMicros;
};

}  // namespace kvfs::replication
