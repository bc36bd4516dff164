// Step: what one command or program changes without a pause (doc/design/history.md). The mount
// that serves the program numbers its steps, and every machine's history uses these numbers.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <utility>

namespace kvfs {

using StepId = uint32_t;  // 0: the step is not known

inline constexpr int64_t kStepPauseMicros = 2'000'000;

// The name of a program, cut as Linux cuts it. Copying it allocates nothing.
class ProgramLabel {
 public:
  ProgramLabel() = default;
  explicit ProgramLabel(std::string_view name) {
    std::ranges::copy(name.substr(0, kMaxBytes), text_.begin());
  }

  std::string_view text() const { return text_.data(); }

 private:
  static constexpr size_t kMaxBytes = 15;

  std::array<char, kMaxBytes + 1> text_{};
};

struct Step {
  StepId id = 0;
  StepId undoes = 0;       // if it is the work of `kvfs undo`
  ProgramLabel program{};  // that has made its first change
};

// Says for which step the present thread works. A coroutine that waits takes it along, as it does
// its env::RequestScope. Like that, a scope must not live across a co_await.
class StepScope {
 public:
  explicit StepScope(const Step& step) : before_(std::exchange(current_, step)) {}
  StepScope(const StepScope&) = delete;
  StepScope& operator=(const StepScope&) = delete;
  ~StepScope() { current_ = before_; }

  static const Step& Current() { return current_; }

 private:
  static inline thread_local constinit Step current_{};
  const Step before_;
};

// Returns the result of `start`, which is usually a task. That goes on working for `step`.
template <typename Start>
auto InStep(const Step& step, Start start) {
  const StepScope scope(step);
  return start();
}

}  // namespace kvfs
