// Not in the header: g++ 12 may lose parts of a coroutine that is inline in several objects
// ("defined in discarded section").
#include "kvcore/env/task_set.h"

#include <algorithm>
#include <cassert>

namespace kvfs::env {
namespace {

Task<void> RunPosted(TaskSet::Work work) {
  co_await work();
  work = nullptr;  // the captures may refer to the owner, so they go before Drain returns
}

}  // namespace

Task<void> SleepFor(Scheduler* scheduler, int64_t micros) {
  // If the timer fires first, the caller goes on in its own stack. Use TaskSet::Post to leave it.
  Completion<bool> over(scheduler);
  scheduler->PostAfter(micros, Priority::kForeground, [over] { over.Set(true); });
  co_await over.Get();
}

TaskSet::TaskSet(Scheduler* scheduler) : scheduler_(scheduler), state_(std::make_shared<State>()) {}

TaskSet::~TaskSet() {
  std::map<uint64_t, Work> cancelled;  // destroyed without the lock
  std::lock_guard lock(state_->mutex);
  cancelled.swap(state_->posted);
  assert(state_->running == 0);
}

void TaskSet::Start(Task<void> task) {
  {
    std::lock_guard lock(state_->mutex);
    ++state_->running;
  }
  Track(state_.get(), std::move(task)).Detach();
}

void TaskSet::PostAfter(int64_t delay_micros, Priority priority, Work work) {
  uint64_t id = 0;
  {
    std::lock_guard lock(state_->mutex);
    if (state_->draining) {
      return;
    }
    id = state_->next_id++;
    state_->posted.emplace(id, std::move(work));
  }
  auto start = [state = state_, id] {
    std::unique_lock lock(state->mutex);
    auto posted = state->posted.extract(id);
    if (posted.empty()) {
      return;
    }
    ++state->running;
    lock.unlock();
    Track(state.get(), RunPosted(std::exchange(posted.mapped(), nullptr))).Detach();
  };
  if (delay_micros == 0) {
    scheduler_->Post(priority, std::move(start));
  } else {
    scheduler_->PostAfter(delay_micros, priority, std::move(start));
  }
}

Task<void> TaskSet::Drain() {
  const std::shared_ptr<State> state = state_;  // another waiter may destroy the set
  {
    std::map<uint64_t, Work> cancelled;  // destroyed without the lock
    std::lock_guard lock(state->mutex);
    cancelled.swap(state->posted);
    state->draining = true;
  }
  const Completion<bool> idle(scheduler_);
  {
    std::lock_guard lock(state->mutex);
    if (state->running == 0) {
      state->draining = false;
      co_return;
    }
    state->drain_waiters.push_back(idle);
  }
  co_await idle.Get();
  std::lock_guard lock(state->mutex);
  state->draining = false;
}

Task<void> TaskSet::Track(State* state, Task<void> task) {
  co_await task;
  std::vector<Completion<bool>> waiters;
  {
    std::lock_guard lock(state->mutex);
    if (--state->running == 0) {
      waiters.swap(state->drain_waiters);
    }
  }
  for (const Completion<bool>& waiter : waiters) {
    waiter.Set(true);
  }
}

}  // namespace kvfs::env
