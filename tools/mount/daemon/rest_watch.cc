#include "tools/mount/daemon/rest_watch.h"

#include <utility>

// Of tcmalloc, which the sanitizers' builds and the unit tests do without.
// NOLINTNEXTLINE(readability-identifier-naming)
extern "C" [[gnu::weak]] void MallocExtension_ReleaseFreeMemory();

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
  if (done > kMaxRestingWork || releases_left_ == 0) {
    return false;
  }
  --releases_left_;
  return true;
}

void ReleaseFreePages() {
  if (MallocExtension_ReleaseFreeMemory != nullptr) {
    MallocExtension_ReleaseFreeMemory();
  }
}

}  // namespace kvfs::tools
