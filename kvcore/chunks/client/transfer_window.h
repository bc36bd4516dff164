// TransferWindow: how many bytes of chunks to keep in flight, so that a long link is full and a
// short or slow one has no long queue. As in TCP Vegas, the window grows while transfers take about
// as long as the fastest recent one, and shrinks when they take longer.
//
// Told the time. Thread-safe.
#pragma once

#include <algorithm>
#include <cstdint>
#include <mutex>

namespace kvfs::client {

class TransferWindow {
 public:
  TransferWindow(uint64_t min_bytes, uint64_t max_bytes)
      : min_bytes_(min_bytes), max_bytes_(std::max(min_bytes, max_bytes)), bytes_(min_bytes) {}

  uint64_t bytes() const {
    const std::lock_guard lock(mutex_);
    return bytes_;
  }

  // Records a successful transfer. `in_flight` is the number of bytes in flight when it ended.
  void OnTransferred(uint64_t size, uint64_t in_flight, int64_t began_micros, int64_t now_micros) {
    const int64_t latency = now_micros - began_micros;
    const std::lock_guard lock(mutex_);
    if (latency <= fastest_micros_ || now_micros - fastest_at_micros_ > kMemoryMicros) {
      fastest_micros_ = latency;
      fastest_at_micros_ = now_micros;
    }
    if (latency > std::min(2 * fastest_micros_ + kQueueMicros, kMaxLatencyMicros)) {
      bytes_ -= std::min(size / 2, bytes_ - min_bytes_);
    } else if (4 * in_flight >= bytes_) {  // a window that is hardly used has not been tested
      bytes_ = std::min(bytes_ + size, max_bytes_);
    }
  }

 private:
  static constexpr int64_t kQueueMicros = 40'000;        // keeps the nodes busy on a short link
  static constexpr int64_t kMemoryMicros = 10'000'000;   // the route may change
  static constexpr int64_t kMaxLatencyMicros = 700'000;  // well below the time-outs of requests

  const uint64_t min_bytes_;
  const uint64_t max_bytes_;
  mutable std::mutex mutex_;  // guards the rest
  uint64_t bytes_;
  int64_t fastest_micros_ = INT64_MAX;
  int64_t fastest_at_micros_ = 0;
};

}  // namespace kvfs::client
