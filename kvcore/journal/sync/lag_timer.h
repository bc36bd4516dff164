// LagTimer: tells whether a journal has lacked records for a long time. Thread-safe.
#pragma once

#include <mutex>
#include <optional>

#include "kvcore/journal/log/frontier.h"

namespace kvfs::journal {

class LagTimer {
 public:
  explicit LagTimer(int64_t limit_micros) : limit_micros_(limit_micros) {}

  // Notes that the journal should have the records `wanted`, and has `applied`. Returns the records
  // that the journal has lacked for longer than the limit, if there are any.
  std::optional<Frontier> Observe(const Frontier& wanted, const Frontier& applied, int64_t now) {
    const std::lock_guard lock(mutex_);
    if (CoversAll(applied, awaited_)) {
      awaited_ = Ahead(wanted, applied);
      since_ = now;
    }
    const bool is_overdue = !awaited_.empty() && now - since_ >= limit_micros_;
    return is_overdue ? std::optional(awaited_) : std::nullopt;
  }

  // Starts again.
  void Reset() {
    const std::lock_guard lock(mutex_);
    awaited_ = {};
  }

 private:
  const int64_t limit_micros_;

  std::mutex mutex_;  // guards the rest
  Frontier awaited_;
  int64_t since_ = 0;
};

}  // namespace kvfs::journal
