// ActivityAdmin: lets `kvfs events` sleep for as long as the daemon is idle. Thread-safe.
#pragma once

#include "kvcore/env/stop_flag.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::tools {

class ActivityAdmin final : public ops::AdminHandler {
 public:
  ActivityAdmin(env::Scheduler* scheduler, env::JobBoard* jobs)
      : scheduler_(scheduler), jobs_(jobs) {}

  Task<ops::AdminResponse> Handle(ops::AdminRequest /*request*/) override {
    constexpr int64_t kMaxWaitMicros = 3'600'000'000;
    const env::Completion<bool> woken(scheduler_);
    const env::JobScheduler::Subscription subscription(jobs_->scheduler(), woken);
    (void)co_await env::SleepUnless(scheduler_, env::IsIdle(jobs_) ? kMaxWaitMicros : 0, &stop_,
                                    woken);
    co_return ops::AdminResponse();
  }
  // Ends all present and future waits.
  void Interrupt() { stop_.Set(); }

 private:
  env::Scheduler* const scheduler_;
  env::JobBoard* const jobs_;
  env::StopFlag stop_;
};

}  // namespace kvfs::tools
