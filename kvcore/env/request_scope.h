// RequestScope: which request of a program the present thread works for, so that whatever is said
// about it, on this node or another, can name it. 0: none. It goes with a coroutine that waits if
// it is kept as a Waiter; to other nodes it goes in the head of a request.
#pragma once

#include <coroutine>
#include <cstdint>
#include <utility>

#include "kvcore/base/step.h"

namespace kvfs::env {

class RequestScope {
 public:
  explicit RequestScope(uint64_t request) : before_(std::exchange(current_, request)) {}
  RequestScope(const RequestScope&) = delete;
  RequestScope& operator=(const RequestScope&) = delete;
  ~RequestScope() { current_ = before_; }

  static uint64_t Current() { return current_; }

 private:
  static inline thread_local uint64_t current_ = 0;
  const uint64_t before_;
};

// A coroutine that waits, and what it works for.
class Waiter {
 public:
  Waiter() = default;
  explicit Waiter(std::coroutine_handle<> handle)
      : handle_(handle), request_(RequestScope::Current()), step_(StepScope::Current()) {}

  explicit operator bool() const { return static_cast<bool>(handle_); }
  void Resume() const {
    const RequestScope scope(request_);
    const StepScope step(step_);
    handle_.resume();
  }

 private:
  std::coroutine_handle<> handle_;
  uint64_t request_ = 0;
  Step step_;
};

}  // namespace kvfs::env
