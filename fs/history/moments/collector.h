// Collector: the background job of a node's history. It drops moments by age and for space, carries
// out purges, and frees what no moment sees. Borrows its arguments. Thread-safe.
#pragma once

#include <atomic>

#include "fs/history/moments/moment_log.h"
#include "kvcore/env/background_job.h"

namespace kvfs::fs::moments {

class Collector {
 public:
  Collector(const Host* host, const Rows* rows, MomentLog* log)
      : host_(host), rows_(rows), log_(log), mutex_(host->scheduler) {}

  // Has the job run after that time at the latest.
  void RunIn(int64_t micros) { job_.RunIn(micros); }
  // Says that history has grown, so that the disk may be short.
  void NoteGrowth();
  void NoteFullDisk();
  // Returns when nothing runs.
  Task<void> Close() { return job_.Stop(); }

  // Carries out the purges, and erases the rows that no moment sees. No moment goes while the guard
  // lives.
  Task<Result<env::AsyncMutex::Guard>> Settle();
  // As in TreeHistory.
  Task<Status> Forget(std::set<Ino> files);
  // Frees garbage or one round of the oldest moments, so that so many bytes fit. Returns false if
  // they fit amply, or if the history cannot help; else the caller looks at the space again.
  Task<Result<bool>> MakeRoom(uint64_t bytes);
  // Returns how much must be freed so that `needed_bytes` fit amply. Above 0, moments are dropped.
  Result<uint64_t> LackingBytes(uint64_t needed_bytes) const;
  // Changes before rows are erased.
  uint64_t sweep() const { return sweep_; }

 private:
  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> Run();
  // These require mutex_. The first returns the time until the next pass.
  Task<Result<int64_t>> Pass();
  Task<Result<bool>> FreeSpace(uint64_t needed_bytes);
  Task<Status> Shrink();
  Task<Status> RunPurges();
  Task<Status> RunSweep();
  Task<Status> ReleaseChunks();
  int64_t TimeUntilNextPass() const;

  const Host* const host_;
  const Rows* const rows_;
  MomentLog* const log_;
  std::atomic<bool> is_disk_full_{false};
  std::atomic<int64_t> checked_at_{0};  // when NoteGrowth() last looked at the disk
  std::atomic<uint64_t> sweep_{0};

  env::AsyncMutex mutex_;  // guards the next three
  int64_t swept_at_ = 0;
  int64_t freeing_until_ = 0;  // the job gives up no more moments before then
  int rounds_ = 0;             // since space last sufficed

  env::BackgroundJob job_{host_->scheduler, host_->jobs, JobSpec()};
};

}  // namespace kvfs::fs::moments
