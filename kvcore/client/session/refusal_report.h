// RefusalReport: keeps the cause of a refused change in `status` and the log, until the majority is
// back. A program sees only ETIMEDOUT. Borrows its arguments. Thread-safe.
#pragma once

#include <mutex>
#include <vector>

#include "kvcore/env/background_job.h"
#include "kvcore/replication/coordinator/coordinator.h"

namespace kvfs::client {

class RefusalReport {
 public:
  // `jobs` may be null.
  RefusalReport(replication::Coordinator* coordinator, env::Clock* clock, env::Scheduler* scheduler,
                env::JobBoard* jobs);

  // Notes the keys of a commit that has found no majority, in place of the last ones.
  void Note(std::vector<Bytes> pks, const Status& cause);
  // No call may follow.
  Task<void> Close() { return job_.Stop(); }

 private:
  Task<env::PassResult> Probe();

  replication::Coordinator* const coordinator_;
  env::Clock* const clock_;
  env::JobBoard* const jobs_;
  std::mutex mutex_;  // guards the next
  std::vector<Bytes> pks_;
  env::BackgroundJob job_;
};

}  // namespace kvfs::client
