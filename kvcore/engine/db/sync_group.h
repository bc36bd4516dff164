// SyncGroup: concurrent Sync callers share one round of fdatasyncs. The first becomes
// the leader and does the work for everything written before it began; those that come
// meanwhile wait, and for those it did not cover a task of the scheduler goes on leading
// until nobody waits any more. Thread-safe.
//
// Who syncs in a loop is back a moment after each round. Without waiting for them, callers
// fall into two halves that take turns, each waiting for the other's round; so a round begins
// when as many are there as took part lately, or `gather_micros` later.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/base/task.h"
#include "kvcore/env/request_scope.h"
#include "kvcore/env/scheduler.h"

namespace kvfs::engine {

class SyncGroup {
 public:
  // Makes everything written so far durable; the position that covers.
  using Work = std::function<Result<uint64_t>()>;

  SyncGroup(env::Scheduler* scheduler, int64_t gather_micros, Work work)
      : scheduler_(scheduler), gather_micros_(gather_micros), work_(std::move(work)) {}
  ~SyncGroup();

  Task<Status> Sync(uint64_t position);
  // Does a round if none is under way; true if it did one, and it succeeded.
  bool TrySync();
  // Everything up to `position` is durable by other means (it is in tables).
  void Advance(uint64_t position);
  uint64_t SyncedPosition() const;

 private:
  struct Waiter {
    uint64_t position = 0;
    env::Waiter coroutine;
    bool lead = false;
    Status status;
  };
  class Turn;

  struct Outcome {
    std::vector<env::Waiter> wake;  // whom the round concerned
    bool more = false;              // others wait: the lead is still held
  };

  // These four REQUIRE that the caller leads. Does a round and hands the lead on.
  Status Lead();
  // Does rounds while there is somebody who waits.
  void LeadOthers();
  // Before a round; `own`: callers that are not among waiters_, and so in the next.
  void Gather(size_t own);
  // After a round.
  Outcome Finish(const Result<uint64_t>& covered, size_t own);

  env::Scheduler* const scheduler_;
  const int64_t gather_micros_;
  const Work work_;
  mutable std::mutex mutex_;
  bool leading_ = false;
  uint64_t synced_ = 0;
  std::deque<Waiter*> waiters_;  // in their frames
  size_t callers_ = 0;           // of the last round, and who came during it
  size_t enough_ = 0;            // waiters that end a gathering; 0: there is none
  std::condition_variable gathered_;
};

}  // namespace kvfs::engine
