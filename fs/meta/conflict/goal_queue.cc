#include "fs/meta/conflict/goal_queue.h"

#include <cassert>

namespace kvfs::fs::resolver {

Task<Errno> GoalQueue::Run(Goal goal) {
  std::optional<Errno> own;
  {
    const std::lock_guard lock(mutex_);
    goals_.push_back(std::move(goal));
    outcomes_.push_back(&own);
  }
  const auto guard = co_await running_.Lock();
  if (own.has_value()) {
    co_return *own;
  }
  std::vector<Goal> goals;
  std::vector<std::optional<Errno>*> outcomes;
  {
    const std::lock_guard lock(mutex_);
    goals.swap(goals_);
    outcomes.swap(outcomes_);
  }
  const std::vector<Outcome> ran = co_await executor_->Run(std::move(goals));
  for (size_t i = 0; i < ran.size(); ++i) {
    *outcomes[i] = ran[i].error;
  }
  assert(own.has_value());
  co_return *own;
}

}  // namespace kvfs::fs::resolver
