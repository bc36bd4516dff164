#include "kvcore/env/job_scheduler.h"

#include <algorithm>
#include <cassert>
#include <utility>

namespace kvfs::env {

JobScheduler::Subscription::Subscription(JobScheduler* jobs, Completion<bool> woken)
    : jobs_(jobs), woken_(std::move(woken)) {
  const std::lock_guard lock(jobs_->mutex_);
  jobs_->subscribers_.push_back(woken_);
}

JobScheduler::Subscription::~Subscription() {
  const std::lock_guard lock(jobs_->mutex_);
  std::erase(jobs_->subscribers_, woken_);
}

void JobScheduler::set_signal(Signal* signal) {
  const std::lock_guard lock(mutex_);
  assert((signal == nullptr || signal_ == nullptr) && "a second signal would silence the first");
  signal_ = signal;
}

void JobScheduler::AllowIdle() {
  const std::lock_guard lock(mutex_);
  if (active_until_ == INT64_MAX) {
    active_until_ = clock_->MonotonicMicros() + kActiveMicros;
  }
}

void JobScheduler::Wake() {
  constexpr int64_t kPrecisionMicros = 100'000;  // keeps a busy mount off the lock
  const int64_t until = clock_->MonotonicMicros() + kActiveMicros;
  if (until - kPrecisionMicros < active_until_) {
    return;
  }
  const std::lock_guard lock(mutex_);
  const int64_t before = active_until_.exchange(clock_->MonotonicMicros() + kActiveMicros);
  if (clock_->MonotonicMicros() > before) {
    for (const Completion<bool>& woken : subscribers_) {
      woken.Set(true);
    }
    if (signal_ != nullptr) {
      signal_->Notify();
    }
  }
}

int64_t JobScheduler::idle_micros() const {
  const int64_t now = clock_->MonotonicMicros();  // first, so that Wake() reads no earlier time
  const int64_t until = active_until_;
  return now > until ? now - until : 0;
}

int64_t JobScheduler::BackOff() const {
  constexpr int64_t kMinMicros = 1'000'000;
  constexpr int64_t kMaxMicros = 3'600'000'000;
  return std::clamp(idle_micros(), kMinMicros, kMaxMicros);
}

}  // namespace kvfs::env
