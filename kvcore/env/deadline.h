// Deadline: the end of an operation, which all its nested steps and retries share. A value.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>

#include "kvcore/env/clock.h"

namespace kvfs::env {

class Deadline {
 public:
  // `progress`, unless null, holds the monotonic time at which work that the operation may wait for
  // last advanced. The time-out starts again from there. Both pointers are borrowed.
  Deadline(Clock* clock, int64_t timeout_micros, const std::atomic<int64_t>* progress = nullptr)
      : clock_(clock),
        progress_(progress),
        began_(clock->MonotonicMicros()),
        timeout_micros_(timeout_micros) {}

  // In monotonic microseconds.
  int64_t end() const {
    return std::max(began_, progress_ == nullptr ? began_ : progress_->load()) + timeout_micros_;
  }
  int64_t MicrosLeft() const { return end() - clock_->MonotonicMicros(); }
  bool IsOver() const { return MicrosLeft() <= 0; }
  // Returns the time-out for a step that may take `step_micros`. It is always positive.
  int64_t Limit(int64_t step_micros) const {
    return std::max<int64_t>(std::min(MicrosLeft(), step_micros), 1);
  }

 private:
  Clock* clock_;
  const std::atomic<int64_t>* progress_;
  int64_t began_;
  int64_t timeout_micros_;
};

}  // namespace kvfs::env
