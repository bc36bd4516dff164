// Limits log lines that peers cause, since a peer that is refused keeps retrying.
#pragma once

#include <cstddef>
#include <cstdint>
#include <mutex>
#include <set>
#include <string>
#include <utility>

namespace kvfs {

// Allows one line per subject and interval, for a bounded number of subjects. Thread-safe.
class LogLimiter {
 public:
  static constexpr int64_t kIntervalMicros = 60'000'000;
  static constexpr size_t kMaxSubjects = 20;

  // Returns true if a line about `subject` may be logged now. The time must be monotonic.
  bool Allow(std::string subject, int64_t now_micros) {
    const std::lock_guard lock(mutex_);
    if (now_micros >= interval_end_micros_) {
      interval_end_micros_ = now_micros + kIntervalMicros;
      logged_.clear();
    }
    return logged_.size() < kMaxSubjects && logged_.insert(std::move(subject)).second;
  }

 private:
  std::mutex mutex_;  // guards the rest
  int64_t interval_end_micros_ = INT64_MIN;
  std::set<std::string> logged_;  // in the current interval
};

}  // namespace kvfs
