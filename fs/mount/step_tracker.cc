#include "fs/mount/step_tracker.h"

namespace kvfs::fs {

Step StepTracker::NewStep(ProgramLabel program) {
  last_id_ += last_id_ == UINT32_MAX ? 2 : 1;  // 0 is no id
  return {.id = last_id_, .program = program};
}

void StepTracker::ForgetPaused(int64_t now) {
  if (now - forgotten_at_ >= kStepPauseMicros) {
    forgotten_at_ = now;
    std::erase_if(running_, [now](const auto& one) {
      return now - one.second.changed_at >= kStepPauseMicros;
    });
  }
}

Step StepTracker::Continue(JobKey job, const std::function<ProgramLabel()>& program) {
  if (job == 0) {
    return {};
  }
  const int64_t now = clock_->MonotonicMicros();
  const auto is_running = [now](const Running& one) {
    return one.step.id != 0 && now - one.changed_at < kStepPauseMicros;
  };
  std::unique_lock lock(mutex_);
  if (const auto found = running_.find(job); found != running_.end() && is_running(found->second)) {
    found->second.changed_at = now;
    return found->second.step;
  }
  lock.unlock();
  const ProgramLabel label = program();  // which reads a file
  lock.lock();
  ForgetPaused(now);
  Running& running = running_[job];
  if (!is_running(running)) {  // else another thread of the job was quicker
    running = {.step = NewStep(label), .changed_at = now};
  }
  return running.step;
}

Step StepTracker::BeginApart(JobKey job, std::string_view program) {
  const std::lock_guard lock(mutex_);
  running_.erase(job);
  return NewStep(ProgramLabel(program));
}

Step StepTracker::BeginAnew(JobKey job, std::string_view program) {
  const std::lock_guard lock(mutex_);
  const Step step = NewStep(ProgramLabel(program));
  running_[job] = {.step = step, .changed_at = clock_->MonotonicMicros()};
  return step;
}

void StepTracker::End(StepId id) {
  const std::lock_guard lock(mutex_);
  std::erase_if(running_, [id](const auto& one) { return one.second.step.id == id; });
}

}  // namespace kvfs::fs
