// Retention: decides when history entries go: after the period, or earlier if a disk needs the
// space. Borrows its parts. Thread-safe.
#pragma once

#include <optional>
#include "fs/history/restore/expiry.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/env/job_scheduler.h"

namespace kvfs::fs::history {

class Retention {
 public:
  explicit Retention(const Parts* parts) : parts_(parts), mutex_(parts->env.scheduler) {}

  // The background job. Returns how long an idle mount can do without it.
  Task<FsResult<int64_t>> Run();
  // Gives up history until the buffered writes and `more_bytes` fit, and waits for that. Fails with
  // ENOSPC if neither history nor garbage can make that room.
  Task<Errno> MakeRoom(uint64_t more_bytes);
  // Ends both soon, and for good.
  void Interrupt() { stop_.Set(); }

 private:
  // Each returns the time until it should be called again.
  Task<FsResult<int64_t>> ExpireOld(int64_t keep_micros);
  Task<FsResult<int64_t>> ExpireForSpace(uint64_t needed_bytes);
  // Thins the entries that have become an hour or a day old.
  Task<Errno> ThinOld();
  int64_t Now() const;

  const Parts* const parts_;
  const int64_t started_at_ = parts_->env.clock->MonotonicMicros();
  const int64_t started_at_wall_ = WallMicros(parts_->env.clock);
  int64_t thinned_at_ = 0;  // only for Run()
  env::StopFlag stop_;
  std::optional<int64_t> overdue_since_;  // only for Run()
  env::AsyncMutex mutex_;                 // guards the rest
  int64_t freeing_until_ = 0;             // the space of the last round may take so long to return
  int rounds_ = 0;                        // since space last returned
};

}  // namespace kvfs::fs::history
