// OutageWait: decides whether a call that the nodes have not answered fails, or is repeated until
// they do, as on a hard NFS mount. It shows the wait in `status` and the log.
//
// Borrows its arguments. Thread-safe.
#pragma once

#include <atomic>

#include "kvcore/base/status.h"
#include "kvcore/base/task.h"
#include "kvcore/env/job_board.h"
#include "kvcore/env/scheduler.h"

namespace kvfs::client {

class OutageWait {
 public:
  // `jobs` may be null.
  OutageWait(env::Scheduler* scheduler, env::JobBoard* jobs) : scheduler_(scheduler), jobs_(jobs) {}

  // Calls fail until Enable(), so that a mount without nodes does not start.
  void Enable() { is_enabled_ = true; }
  // Lets the waiting calls fail after their present attempt.
  void Disable() { is_enabled_ = false; }

  // Returns whether a call that has ended with `outcome` is to be repeated.
  bool Covers(const Status& outcome) const { return is_enabled_ && env::IsUnanswered(outcome); }
  // Reports `cause`, and waits until the next attempt is due.
  Task<void> Pause(Status cause);
  // Reports that a call which had paused has ended with `outcome`.
  void NoteEnd(const Status& outcome);

 private:
  env::Scheduler* const scheduler_;
  env::JobBoard* const jobs_;
  std::atomic<bool> is_enabled_{false};
};

}  // namespace kvfs::client
