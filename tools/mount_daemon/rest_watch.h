// RestWatch: decides when a mount gives the memory of its caches back. Not thread-safe.
#pragma once

#include <cstdint>

namespace kvfs::tools {

class RestWatch {
 public:
  static constexpr int64_t kPeriodMicros = 20'000'000;
  // A file manager that polls, or a log line now and then, does not end a rest.
  static constexpr uint64_t kMaxRestingWork = 200;
  // A release starts a flush and its compactions, whose memory only a later one can free.
  static constexpr int kReleases = 3;

  // Returns whether to release memory now. `work` counts requests and writes since the start.
  bool IsDue(int64_t now_micros, uint64_t work);
  // Whether the last period was one of rest, and hardly any work has followed.
  bool IsResting(uint64_t work) const {
    return has_rested_ && work - work_before_ <= kMaxRestingWork;
  }

 private:
  int64_t period_end_micros_ = 0;
  uint64_t work_before_ = 0;  // when the period began
  int releases_left_ = 0;
  bool has_rested_ = false;
};

}  // namespace kvfs::tools
