// GoalQueue: runs the goals of concurrent callers together, one batch at a time, as in a group
// commit. Separate runs would block each other's commits, since nearly all write a conflict note.
// Borrows its arguments. Thread-safe.
#pragma once

#include <mutex>
#include <optional>
#include <vector>
#include "fs/meta/conflict/executor.h"
#include "kvcore/env/async_mutex.h"

namespace kvfs::fs::resolver {

class GoalQueue {
 public:
  GoalQueue(Executor* executor, env::Scheduler* scheduler)
      : executor_(executor), running_(scheduler) {}

  // Returns the outcome of a run that began after this call.
  Task<Errno> Run(Goal goal);

 private:
  Executor* const executor_;
  env::AsyncMutex running_;
  std::mutex mutex_;  // guards the next two, which have one element for each waiting caller
  std::vector<Goal> goals_;
  std::vector<std::optional<Errno>*> outcomes_;
};

}  // namespace kvfs::fs::resolver
