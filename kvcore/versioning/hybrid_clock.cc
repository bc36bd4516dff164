#include "kvcore/versioning/hybrid_clock.h"

#include <algorithm>

namespace kvfs::versioning {

HybridTime HybridClock::Now(int64_t wall_nanos) {
  constexpr int64_t kNanosPerMilli = 1'000'000;
  const auto rest = static_cast<uint64_t>(std::max<int64_t>(wall_nanos, 0) % kNanosPerMilli);
  const HybridTime wall =
      HybridFromMillis(wall_nanos / kNanosPerMilli) + (rest << kHybridCounterBits) / kNanosPerMilli;
  HybridTime last = last_.load(std::memory_order_relaxed);
  HybridTime next = 0;
  do {
    next = std::max(wall, last + 1);
  } while (!last_.compare_exchange_weak(last, next, std::memory_order_relaxed));
  return next;
}

Status HybridClock::Observe(HybridTime seen, int64_t wall_millis) {
  if (seen > HybridFromMillis(wall_millis + max_lead_millis_)) {
    return Status::InvalidArgument("another machine's clock is " +
                                   std::to_string(MillisOf(seen) - wall_millis) +
                                   " ms ahead of this machine's; synchronise the clocks");
  }
  HybridTime last = last_.load(std::memory_order_relaxed);
  while (last < seen && !last_.compare_exchange_weak(last, seen, std::memory_order_relaxed)) {
  }
  return Status::Ok();
}

}  // namespace kvfs::versioning
