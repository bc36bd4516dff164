#include "kvcore/env/background_job.h"

#include <algorithm>
#include <cassert>
#include <coroutine>
#include <utility>

namespace kvfs::env {
namespace {

// Resumes its awaiter as a task of another priority.
struct ResumeAt {
  Scheduler* scheduler;
  Priority priority;

  // NOLINTBEGIN(readability-identifier-naming): the language gives these names
  bool await_ready() const { return priority == Priority::kForeground; }
  void await_suspend(std::coroutine_handle<> waiter) const {
    scheduler->Post(priority, [waiter] { waiter.resume(); });
  }
  void await_resume() const {}
  // NOLINTEND(readability-identifier-naming)
};

}  // namespace

PassResult CheckedUnless(const Status& error) {
  return error.ok() ? PassResult(PassEnd::kChecked) : PassResult(error);
}

PassResult WorkedIf(const Result<bool>& has_worked) {
  if (!has_worked.ok()) {
    return has_worked.status();
  }
  return *has_worked ? PassEnd::kWorked : PassEnd::kNoWork;
}

BackgroundJob::BackgroundJob(Scheduler* scheduler, JobBoard* board, Spec spec)
    : scheduler_(scheduler),
      board_(board),
      spec_(std::move(spec)),
      job_(board, spec_.kind),
      pause_micros_(spec_.pause_micros),
      tasks_(scheduler),
      is_started_(spec_.begin == Begin::kOnRequest) {}

void BackgroundJob::Start() {
  assert(spec_.begin != Begin::kOnRequest);
  {
    const std::lock_guard lock(mutex_);
    is_started_ = is_requested_ = true;
    is_urgent_ = is_urgent_ || spec_.begin == Begin::kAtOnce;
    if (stop_ || std::exchange(is_looping_, true)) {
      return;
    }
  }
  tasks_.Start(Loop());
}

void BackgroundJob::RunNow() {
  const std::lock_guard lock(mutex_);
  if (!is_started_ || stop_) {
    return;
  }
  is_requested_ = is_urgent_ = true;
  if (!std::exchange(is_looping_, true)) {
    tasks_.Post(Priority::kForeground, [this] { return Loop(); });
  } else if (alarm_.has_value()) {
    alarm_->Set(true);
  }
  if (spec_.signal != nullptr) {
    spec_.signal->Notify();
  }
}

void BackgroundJob::RunIn(int64_t micros) {
  const std::lock_guard lock(mutex_);
  if (!stop_ && micros < timer_micros_) {
    timer_micros_ = micros;
    tasks_.PostAfter(micros, Priority::kForeground,
                     [this, passes = passes_] { return OnTimer(passes); });
  }
}

Task<void> BackgroundJob::OnTimer(uint64_t passes) {
  if (const std::lock_guard lock(mutex_); passes != passes_) {
    co_return;
  }
  RunNow();
}

void BackgroundJob::Interrupt() {
  const std::lock_guard lock(mutex_);
  stop_.Set();
}

Task<void> BackgroundJob::Stop() {
  Interrupt();
  co_await tasks_.Drain();
}

Task<void> BackgroundJob::Loop() {
  for (bool has_failed = false;;) {
    co_await AwaitTurn(has_failed);
    if (!stop_) {
      const ResumeAt own_priority{scheduler_, spec_.priority};
      co_await own_priority;
    }
    if (!BeginPass()) {
      co_return;
    }
    const PassResult end = co_await spec_.pass();
    has_failed = !end.ok();
    if (!stop_) {  // the errors of an interrupted pass say nothing
      Report(end);
    }
    const bool is_finished = end.ok() && *end == PassEnd::kFinished;
    if ((is_finished || spec_.begin == Begin::kOnRequest) && TryRest()) {
      co_return;
    }
  }
}

Task<void> BackgroundJob::AwaitCondition(const std::function<bool()>* holds, int64_t micros) {
  assert(spec_.signal != nullptr);
  const std::function<bool()> is_over = [this, holds] { return is_urgent_ || (*holds)(); };
  (void)co_await spec_.signal->Await(is_over, micros);
}

Task<void> BackgroundJob::AwaitTurn(bool has_failed) {
  if (is_urgent_) {
    co_return;
  }
  if (spec_.ends_pause && !has_failed) {
    co_await AwaitCondition(&spec_.ends_pause, pause_micros_);
  } else {
    const Completion<bool> ends_pause = NewAlarm();
    (void)co_await SleepUnless(scheduler_, pause_micros_, &stop_, ends_pause);
  }
  if (spec_.is_due && !has_failed) {
    co_await AwaitCondition(&spec_.is_due, kUntilWoken);
    co_return;
  }
  if (stop_ || !IsIdle(board_)) {
    co_return;
  }
  const int64_t limit = spec_.idle_micros ? spec_.idle_micros() : kUntilWoken;
  const Completion<bool> ends_rest = NewAlarm();
  const JobScheduler::Subscription subscription(board_->scheduler(), ends_rest);
  // An event may have come before the subscription.
  const int64_t micros = IsIdle(board_) ? std::min(limit, job_.Patience()) : 0;
  (void)co_await SleepUnless(scheduler_, micros, &stop_, ends_rest);
}

Completion<bool> BackgroundJob::NewAlarm() {
  const std::lock_guard lock(mutex_);
  alarm_.emplace(scheduler_);
  if (is_urgent_) {
    alarm_->Set(true);
  }
  return *alarm_;
}

bool BackgroundJob::BeginPass() {
  const std::lock_guard lock(mutex_);
  assert(is_looping_);
  is_requested_ = is_urgent_ = false;
  timer_micros_ = INT64_MAX;
  alarm_.reset();
  ++passes_;
  return !stop_ && (spec_.signal == nullptr || !spec_.signal->is_closed());
}

void BackgroundJob::Report(const PassResult& end) const {
  if (!end.ok()) {
    job_.Report(end.status(), pause_micros_);
  } else if (*end == PassEnd::kNoWork || *end == PassEnd::kWorked) {
    job_.ReportPass(*end == PassEnd::kWorked, pause_micros_);
  } else if (*end != PassEnd::kUnreported) {
    job_.Report(Status::Ok(), pause_micros_);
  }
}

bool BackgroundJob::TryRest() {
  const std::lock_guard lock(mutex_);
  is_looping_ = is_requested_;
  return !is_looping_;
}

}  // namespace kvfs::env
