// TaskSet: the background tasks of an object, which must not outlive it. The object awaits Drain()
// before it is destroyed. Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "kvcore/base/task.h"
#include "kvcore/env/completion.h"
#include "kvcore/env/scheduler.h"

namespace kvfs::env {

// Waits `micros` (>= 0).
Task<void> SleepFor(Scheduler* scheduler, int64_t micros);

class TaskSet {
 public:
  using Work = std::function<Task<void>()>;

  explicit TaskSet(Scheduler* scheduler);
  TaskSet(const TaskSet&) = delete;
  TaskSet& operator=(const TaskSet&) = delete;
  // Cancels posted work that has not started. REQUIRES: no task is running.
  ~TaskSet();

  // Adopts a task that has already begun on the caller's thread.
  void Start(Task<void> task);
  // Has the scheduler call `work`, and keeps `work` with its captures until its task has ended.
  void Post(Priority priority, Work work) { PostAfter(0, priority, std::move(work)); }
  void PostAfter(int64_t delay_micros, Priority priority, Work work);

  // Waits until no task is running; meanwhile only running tasks may call Start. Cancels posted
  // work that has not started, including work posted during the wait. The set is usable afterwards.
  Task<void> Drain();

 private:
  struct State {
    std::mutex mutex;                 // guards the rest
    std::map<uint64_t, Work> posted;  // kept here so that cancelling frees the captures at once
    uint64_t next_id = 0;
    int running = 0;
    bool draining = false;
    std::vector<Completion<bool>> drain_waiters;
  };

  // Awaits a task that `state->running` already counts.
  static Task<void> Track(State* state, Task<void> task);

  Scheduler* const scheduler_;
  const std::shared_ptr<State>
      state_;  // shared with scheduler callbacks, which may outlive the set
};

}  // namespace kvfs::env
