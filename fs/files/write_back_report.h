// WriteBackReport: shows on the job board whether any file has buffered writes whose last commit
// has failed. Their program may have ended, so nobody else would hear of them. Thread-safe.
#pragma once

#include <mutex>
#include <set>

#include "fs/model/errno.h"
#include "fs/model/types.h"
#include "kvcore/env/job_board.h"

namespace kvfs::fs {

inline constexpr env::JobKind kWriteBackJob{.name = "write-back",
                                            .activity = "store buffered writes"};

class WriteBackReport {
 public:
  // Borrows `jobs`, which may be null.
  explicit WriteBackReport(env::JobBoard* jobs) : job_(jobs, kWriteBackJob) {}

  // Records that the file's oldest writes stay buffered.
  void NoteFailure(Ino ino, Errno error, int64_t retry_micros) {
    const std::lock_guard lock(mutex_);
    failing_.insert(ino);
    job_.Report(ToJobStatus(error), retry_micros);
  }
  // Records that they have left the buffer. The job recovers with the last such file.
  void NoteProgress(Ino ino) {
    const std::lock_guard lock(mutex_);
    if (failing_.erase(ino) > 0 && failing_.empty()) {
      job_.Report(Status::Ok(), 0);
    }
  }

 private:
  const env::Job job_;
  std::mutex mutex_;  // also orders the reports
  std::set<Ino> failing_;
};

}  // namespace kvfs::fs
