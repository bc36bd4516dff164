// StepTracker: numbers the steps of the programs that use a mount (doc/design/history.md). Borrows
// the clock. Thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <mutex>
#include <string_view>
#include <unordered_map>

#include "kvcore/base/step.h"
#include "kvcore/env/clock.h"

namespace kvfs::fs {

// Tells apart what a shell calls jobs: a process group within a cgroup. 0: it is not known.
using JobKey = uint64_t;

class StepTracker {
 public:
  // `seed` is random, so that the steps of two machines or mounts do not share their ids.
  StepTracker(env::Clock* clock, uint64_t seed)
      : clock_(clock), last_id_(static_cast<StepId>(seed)) {}

  // Returns the step to which a change of the job belongs. `program` is called if one begins.
  Step Continue(JobKey job, const std::function<ProgramLabel()>& program);
  // Ends the job's step, and returns a new one that its next changes do not join.
  Step BeginApart(JobKey job, std::string_view program);
  // Ends the job's step, and returns a new one that its next changes do join.
  Step BeginAnew(JobKey job, std::string_view program);
  // Has the step's job begin another with its next change.
  void End(StepId id);

 private:
  struct Running {
    Step step{};
    int64_t changed_at = 0;
  };

  // These require mutex_.
  Step NewStep(ProgramLabel program);
  void ForgetPaused(int64_t now);

  env::Clock* const clock_;
  std::mutex mutex_;  // guards the rest
  StepId last_id_;
  std::unordered_map<JobKey, Running> running_;
  int64_t forgotten_at_ = 0;
};

}  // namespace kvfs::fs
