// BackgroundJob: runs the passes of one background job, never two at once
// (doc/design/local-first.md).
//
// The owner supplies a pass and its schedule. This class owns the loop, the rest while the process
// is idle, the back-off after a failure, the report on the JobBoard, and the stop. Thread-safe. The
// owner awaits Stop() before it is destroyed.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>

#include "kvcore/env/job_board.h"
#include "kvcore/env/signal.h"
#include "kvcore/env/stop_flag.h"
#include "kvcore/env/task_set.h"

namespace kvfs::env {

// How a pass has ended, unless it has failed.
enum class PassEnd : uint8_t {
  kNoWork,
  kChecked,     // progress, but no event: nodes that poll must not keep each other active
  kWorked,      // progress and an event
  kFinished,    // progress; the job rests until it is started again
  kUnreported,  // the job's state on the board stays, or the pass has set it
};
using PassResult = Result<PassEnd>;

PassResult CheckedUnless(const Status& error);
PassResult WorkedIf(const Result<bool>& has_worked);

class BackgroundJob {
 public:
  enum class Begin : uint8_t {
    kAfterPause,  // Start() begins the first pause
    kAtOnce,      // Start() begins the first pass
    kOnRequest,   // needs no Start(); each pass is asked for by RunNow() or RunIn()
  };
  struct Spec {
    JobKind kind;
    std::function<Task<PassResult>()> pass;
    // Between two passes. For kOnRequest, the retry time that the board shows.
    int64_t pause_micros = 0;
    // Returns how much longer an idle process may wait for an event. If empty, it waits for good.
    // A failed pass is repeated in any case.
    std::function<int64_t()> idle_micros;
    Begin begin = Begin::kAfterPause;
    Priority priority = Priority::kForeground;
    // For a job that waits for conditions. They are evaluated whenever `signal` is notified, and
    // the owner closes it before Stop(). After a failed pass, the back-off takes their place.
    Signal* signal = nullptr;
    std::function<bool()> ends_pause{};  // may be empty
    std::function<bool()> is_due{};      // if set, each pass waits for it after the pause
  };
  // For Spec::idle_micros: the job runs at its full rate in an idle process too.
  static int64_t NeverRests() { return 0; }

  // `board` may be null.
  BackgroundJob(Scheduler* scheduler, JobBoard* board, Spec spec);

  // A job that is running makes one more pass, even if the present one finishes it.
  void Start();
  // Begins a pass soon, or right after the running one. Does nothing before Start().
  void RunNow();
  // Does that in `micros`, unless another pass begins first.
  void RunIn(int64_t micros);
  void set_pause(int64_t micros) { pause_micros_ = micros; }

  // Lets no further pass begin, and ends the waits of the running one.
  void Interrupt();
  // Interrupts, and waits for the running pass.
  Task<void> Stop();
  bool is_stopping() const { return static_cast<bool>(stop_); }
  const StopFlag* stop() const { return &stop_; }
  // Returns false if the job is stopping.
  Task<bool> Sleep(int64_t micros) const { return SleepUnless(scheduler_, micros, &stop_); }

 private:
  Task<void> Loop();
  Task<void> AwaitTurn(bool has_failed);
  // Waits for the condition or for RunNow(), at most `micros`.
  Task<void> AwaitCondition(const std::function<bool()>* holds, int64_t micros);
  // Returns what ends the next wait early.
  Completion<bool> NewAlarm();
  // Returns false if the job is stopping.
  bool BeginPass();
  void Report(const PassResult& end) const;
  // Ends the loop, unless another pass was asked for.
  bool TryRest();
  Task<void> OnTimer(uint64_t passes);

  Scheduler* const scheduler_;
  JobBoard* const board_;
  const Spec spec_;
  const Job job_;
  std::atomic<int64_t> pause_micros_;
  StopFlag stop_;
  TaskSet tasks_;

  std::mutex mutex_;  // guards the rest, and the setting of stop_
  bool is_started_;
  bool is_looping_ = false;
  bool is_requested_ = false;           // a pass that has not begun
  std::atomic<bool> is_urgent_{false};  // that pass needs no pause
  int64_t timer_micros_ = INT64_MAX;    // the shortest delay that RunIn() has been given for it
  uint64_t passes_ = 0;                 // that have begun
  std::optional<Completion<bool>> alarm_;
};

}  // namespace kvfs::env
