#include "tools/mount_daemon/rest_watch.h"

#include <utility>

namespace kvfs::tools {

bool RestWatch::IsDue(int64_t now_micros, uint64_t work) {
  if (now_micros < period_end_micros_) {
    return false;
  }
  period_end_micros_ = now_micros + kPeriodMicros;
  const uint64_t done = work - std::exchange(work_before_, work);
  if (done > 0) {
    releases_left_ = kReleases;
  }
  has_rested_ = done <= kMaxRestingWork;
  if (!has_rested_ || releases_left_ == 0) {
    return false;
  }
  --releases_left_;
  return true;
}

}  // namespace kvfs::tools
