#include "kvcore/env/stop_flag.h"

namespace kvfs::env {

void StopFlag::Set() {
  const std::lock_guard lock(mutex_);
  is_set_ = true;
  for (const auto& sleeper : sleepers_) {
    sleeper.Set(true);
  }
}

Task<bool> SleepUnless(Scheduler* scheduler, int64_t micros, const StopFlag* stop) {
  return SleepUnless(scheduler, micros, stop, Completion<bool>(scheduler));
}

Task<bool> SleepUnless(Scheduler* scheduler, int64_t micros, const StopFlag* stop,
                       Completion<bool> woken) {
  {
    const std::lock_guard lock(stop->mutex_);
    if (*stop || micros <= 0) {
      co_return !*stop;
    }
    stop->sleepers_.push_back(woken);
  }
  const auto timer =
      scheduler->PostAfter(micros, Priority::kForeground, [woken] { woken.Set(true); });
  (void)co_await woken.Get();
  scheduler->Cancel(timer);
  const std::lock_guard lock(stop->mutex_);
  std::erase(stop->sleepers_, woken);
  co_return !*stop;
}

}  // namespace kvfs::env
