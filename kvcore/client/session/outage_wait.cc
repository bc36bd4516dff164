#include "kvcore/client/session/outage_wait.h"

#include <cstdint>

#include "kvcore/env/task_set.h"

namespace kvfs::client {
namespace {

constexpr env::JobKind kOutageJob{"hard-wait", "reach enough nodes, so calls on this mount wait",
                                  /*is_urgent=*/true};
constexpr int64_t kOutagePauseMicros = 500'000;

}  // namespace

Task<void> OutageWait::Pause(Status cause) {
  env::Job(jobs_, kOutageJob).Report(cause, kOutagePauseMicros);
  co_await env::SleepFor(scheduler_, kOutagePauseMicros);
}

void OutageWait::NoteEnd(const Status& outcome) {
  if (!env::IsUnanswered(outcome)) {
    env::Job(jobs_, kOutageJob).Report(Status::Ok(), kOutagePauseMicros);
  }
}

}  // namespace kvfs::client
