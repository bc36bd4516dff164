// TransferWindow: limits the requests of a bulk copy that are in flight. It widens while they
// return quickly, and halves when they queue, so that the copy fills the link without causing
// time-outs. Thread-safe.
#pragma once

#include <deque>
#include <functional>
#include <mutex>
#include "kvcore/base/status.h"
#include "kvcore/base/task.h"
#include "kvcore/env/clock.h"
#include "kvcore/env/completion.h"

namespace kvfs::env {

class TransferWindow {
 public:
  static constexpr int kMaxWidth = 64;

  TransferWindow(Clock* clock, Scheduler* scheduler) : clock_(clock), scheduler_(scheduler) {}

  // Runs `request` when there is room. It must not call Run() itself.
  Task<Status> Run(std::function<Task<Status>()> request);

 private:
  static constexpr int kFirstWidth = 4;

  void Finish(int64_t began);

  Clock* const clock_;
  Scheduler* const scheduler_;
  std::mutex mutex_;  // guards the rest
  int width_ = kFirstWidth;
  int in_flight_ = 0;
  int64_t quickest_micros_ = INT64_MAX;
  int64_t halved_at_ = INT64_MIN;  // during this copy
  int64_t finished_at_ = 0;
  std::deque<Completion<bool>> waiting_;
};

}  // namespace kvfs::env
