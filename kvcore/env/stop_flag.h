// StopFlag: tells background loops to end, and wakes those that sleep. Thread-safe; no sleeper may
// outlive it.
#pragma once

#include <atomic>
#include <cstdint>
#include <mutex>
#include <vector>

#include "kvcore/base/task.h"
#include "kvcore/env/completion.h"

namespace kvfs::env {

class StopFlag {
 public:
  // Sets the flag for good.
  void Set();
  explicit operator bool() const { return is_set_; }

 private:
  friend Task<bool> SleepUnless(Scheduler* scheduler, int64_t micros, const StopFlag* stop,
                                Completion<bool> woken);

  std::atomic<bool> is_set_{false};
  mutable std::mutex mutex_;  // guards sleepers_, and the setting of is_set_
  mutable std::vector<Completion<bool>> sleepers_;
};

// Waits for `micros`, or until `stop` is set. Returns false if it is set.
Task<bool> SleepUnless(Scheduler* scheduler, int64_t micros, const StopFlag* stop);
// The same, but it also ends when `woken` is set.
Task<bool> SleepUnless(Scheduler* scheduler, int64_t micros, const StopFlag* stop,
                       Completion<bool> woken);

}  // namespace kvfs::env
