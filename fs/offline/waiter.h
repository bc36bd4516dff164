// Waiter: lets code that runs outside the scheduler wait for a task. The offline readers are
// sequential, as the engine's iterators are. A tool blocks its thread, and the simulator runs its
// world meanwhile.
#pragma once

#include <functional>
#include <optional>
#include <utility>

#include "kvcore/base/task.h"

namespace kvfs::fs {

class Waiter {
 public:
  // `finish` returns when the task is done.
  explicit Waiter(std::function<void(Task<void>)> finish) : finish_(std::move(finish)) {}

  template <typename T>
  T operator()(Task<T> task) const {
    std::optional<T> value;
    finish_(Keep(std::move(task), &value));
    return std::move(value).value();
  }

 private:
  template <typename T>
  static Task<void> Keep(Task<T> task, std::optional<T>* value) {
    value->emplace(co_await task);
  }

  std::function<void(Task<void>)> finish_;
};

}  // namespace kvfs::fs
