#include "kvcore/env/signal.h"

namespace kvfs::env {

void Signal::Notify() {
  std::vector<Completion<bool>> waiters;
  {
    const std::lock_guard lock(mutex_);
    waiters.swap(waiters_);
  }
  for (const auto& waiter : waiters) {
    waiter.Set(true);
  }
}

void Signal::Close() {
  closed_.Set();
  Notify();
}

Task<bool> Signal::Await(std::function<bool()> holds, int64_t timeout_micros) {
  const int64_t deadline = clock_->MonotonicMicros() + timeout_micros;
  if (holds()) {
    co_return true;
  }
  while (true) {
    // Registered before the condition is evaluated, so that no notification is missed.
    const Completion<bool> woken(scheduler_);
    {
      const std::lock_guard lock(mutex_);
      waiters_.push_back(woken);
    }
    const bool result = holds();
    const int64_t left = deadline - clock_->MonotonicMicros();
    const bool is_over = result || left <= 0 || is_closed();
    if (!is_over) {
      const auto timer =
          scheduler_->PostAfter(left, Priority::kForeground, [woken] { woken.Set(false); });
      (void)co_await woken.Get();
      scheduler_->Cancel(timer);
    }
    {
      const std::lock_guard lock(mutex_);
      std::erase(waiters_, woken);
    }
    if (is_over) {
      co_return result;
    }
  }
}

}  // namespace kvfs::env
