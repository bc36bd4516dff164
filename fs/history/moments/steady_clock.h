// SteadyClock: the time by which moments age. It ignores the wall clock while the process runs, so
// a wrong clock expires nothing. Thread-safe after Resume().
#pragma once

#include <algorithm>

#include "fs/history/entries/items.h"
#include "fs/history/moments/moments.pb.h"

namespace kvfs::fs::moments {

class SteadyClock {
 public:
  explicit SteadyClock(env::Clock* clock) : clock_(clock) {}

  // Only the wall clock knows how long the process was down. It is believed for a seventh of the
  // period, so a machine that is used daily keeps a week for a week.
  void Resume(const pb::MomentState& state) {
    const int64_t downtime = std::min(Wall() - state.wall_now(), state.keep_micros() / 7);
    base_ = state.now() + std::max<int64_t>(downtime, 1) - clock_->MonotonicMicros();
  }

  int64_t Now() const { return base_ + clock_->MonotonicMicros(); }
  int64_t Wall() const { return history::WallMicros(clock_); }

 private:
  env::Clock* const clock_;
  int64_t base_ = 0;
};

}  // namespace kvfs::fs::moments
