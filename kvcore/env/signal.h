// Signal: a condition variable for coroutines. Thread-safe; no waiter may outlive it.
#pragma once

#include <cstdint>
#include <functional>
#include <mutex>
#include <vector>

#include "kvcore/base/task.h"
#include "kvcore/env/clock.h"
#include "kvcore/env/completion.h"
#include "kvcore/env/stop_flag.h"

namespace kvfs::env {

class Signal {
 public:
  Signal(Clock* clock, Scheduler* scheduler) : clock_(clock), scheduler_(scheduler) {}

  // Makes all waiters evaluate their conditions again. Call it after the change.
  void Notify();
  // Ends all present and future waits.
  void Close();
  bool is_closed() const { return static_cast<bool>(closed_); }

  // Waits until `holds` returns true, the time is over, or the signal is closed. Returns the last
  // result of `holds`.
  Task<bool> Await(std::function<bool()> holds, int64_t timeout_micros);
  // Waits without being woken by notifications. Returns false if the signal is closed.
  Task<bool> Sleep(int64_t micros) { return SleepUnless(scheduler_, micros, &closed_); }

 private:
  Clock* const clock_;
  Scheduler* const scheduler_;
  StopFlag closed_;
  std::mutex mutex_;  // guards waiters_
  std::vector<Completion<bool>> waiters_;
};

}  // namespace kvfs::env
