// Shows the background jobs of a process in `status` and in its metrics.
#pragma once

#include "kvcore/model/job_messages.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::ops {

// Borrows the board. Thread-safe.
class JobStatus final : public StatusContributor, public MetricSource {
 public:
  explicit JobStatus(const env::JobBoard* board) : board_(board) {}

  void RegisterWith(AdminService* service);
  Task<Status> Contribute(admin::StatusResponse* status) override;
  void AddMetrics(MetricList* list) override;

 private:
  const env::JobBoard* const board_;
};

// Returns "ok", "blocked" or "failing".
const char* HealthName(env::JobHealth health);
// Returns the jobs that need a person.
std::vector<env::JobState> FailingJobs(const replication::JobMessages& jobs);
// Returns a sentence on what to do about a failing job.
const char* AdviceFor(const env::JobState& job);
// Returns the labels that tell the job's metrics from those of other jobs.
MetricList::Labels LabelsOf(const env::JobState& job);

}  // namespace kvfs::ops
