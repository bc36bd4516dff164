// JobScheduler: decides when the background jobs of a process run (doc/design/local-first.md).
//
// An event, such as a commit or a peer's return, makes the process *active* for a few seconds, and
// jobs then run at their own intervals. Afterwards it is *idle*, and jobs wait for the next event.
// Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <mutex>
#include <vector>

#include "kvcore/env/clock.h"
#include "kvcore/env/completion.h"
#include "kvcore/env/signal.h"

namespace kvfs::env {

// The wait of a job that has nothing to do until the next event.
inline constexpr int64_t kUntilWoken = int64_t{365} * 86'400 * 1'000'000;

class JobScheduler {
 public:
  // Outlasts the detection of a lost peer, and the replacement of its connections.
  static constexpr int64_t kActiveMicros = 10'000'000;

  // Sets `woken` when the process next changes from idle to active. Check is_idle() afterwards.
  class Subscription {
   public:
    Subscription(JobScheduler* jobs, Completion<bool> woken);
    Subscription(const Subscription&) = delete;
    Subscription& operator=(const Subscription&) = delete;
    ~Subscription();

   private:
    JobScheduler* const jobs_;
    const Completion<bool> woken_;
  };

  explicit JobScheduler(Clock* clock) : clock_(clock) {}

  // Has `signal` notified at each change from idle to active. Null ends that.
  void set_signal(Signal* signal);
  // A process stays active until this is called, as one that is not told of all events must.
  void AllowIdle();
  // Reports an event. Polling is none, or two nodes would keep each other active. It is cheap, and
  // may be called with locks held.
  void Wake();

  bool is_idle() const { return idle_micros() > 0; }
  // Returns the wait of a job with unfinished work, which doubles from one attempt to the next.
  int64_t BackOff() const;

 private:
  int64_t idle_micros() const;

  Clock* const clock_;
  std::atomic<int64_t> active_until_{INT64_MAX};  // changes only under mutex_
  std::mutex mutex_;
  std::vector<Completion<bool>> subscribers_;
  Signal* signal_ = nullptr;
};

}  // namespace kvfs::env
