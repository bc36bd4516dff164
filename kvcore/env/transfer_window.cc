#include "kvcore/env/transfer_window.h"

#include <algorithm>

namespace kvfs::env {
namespace {

constexpr int64_t kMaxQueueingMicros = 400'000;
constexpr int64_t kForgetMicros = 10'000'000;  // the next copy may use another link

}  // namespace

Task<Status> TransferWindow::Run(std::function<Task<Status>()> request) {
  const Completion<bool> admitted(scheduler_);
  {
    const std::lock_guard lock(mutex_);
    if (in_flight_ == 0 && clock_->MonotonicMicros() - finished_at_ > kForgetMicros) {
      width_ = kFirstWidth;
      quickest_micros_ = INT64_MAX;
      halved_at_ = INT64_MIN;
    }
    if (in_flight_ < width_) {
      ++in_flight_;
      admitted.Set(true);
    } else {
      waiting_.push_back(admitted);
    }
  }
  (void)co_await admitted.Get();
  const int64_t began = clock_->MonotonicMicros();
  Status status = co_await request();
  Finish(began);
  co_return status;
}

void TransferWindow::Finish(int64_t began) {
  const std::lock_guard lock(mutex_);
  finished_at_ = clock_->MonotonicMicros();
  quickest_micros_ = std::min(quickest_micros_, finished_at_ - began);
  const int64_t queued = finished_at_ - began - quickest_micros_;
  if (queued > kMaxQueueingMicros && began >= halved_at_) {
    width_ = std::max(width_ / 2, 2);
    halved_at_ = finished_at_;
  } else if (queued < kMaxQueueingMicros / 2 && !waiting_.empty()) {
    width_ = std::min(width_ + 1, kMaxWidth);
  }
  for (--in_flight_; in_flight_ < width_ && !waiting_.empty(); ++in_flight_) {
    waiting_.front().Set(true);
    waiting_.pop_front();
  }
}

}  // namespace kvfs::env
