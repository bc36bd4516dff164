#include "kvcore/ops/job_status.h"
#include "kvcore/journal/state/jobs.h"
#include "kvcore/node/store/engine_local_store.h"

namespace kvfs::ops {

void JobStatus::RegisterWith(AdminService* service) {
  service->RegisterStatus(this);
  service->RegisterMetrics(this);
}

Task<Status> JobStatus::Contribute(admin::StatusResponse* status) {
  *status->mutable_jobs() = replication::EncodeJobs(board_->List());
  co_return Status::Ok();
}

void JobStatus::AddMetrics(MetricList* list) {
  const auto seconds = [](int64_t millis) { return static_cast<double>(millis) / 1000; };
  for (const env::JobState& job : board_->List()) {
    const MetricList::Labels labels = LabelsOf(job);
    list->Gauge("kvfs_job_state", "State of a background job: 0 ok, 1 blocked, 2 failing.",
                static_cast<double>(job.health), labels);
    list->Counter("kvfs_job_failures_total", "Failed attempts of a background job.",
                  static_cast<double>(job.failures), labels);
    list->Gauge("kvfs_job_last_error_timestamp_seconds", "When a background job last failed, or 0.",
                seconds(job.last_error_millis), labels);
    list->Gauge("kvfs_job_last_progress_timestamp_seconds",
                "When a background job last made progress, or 0.",
                seconds(job.last_progress_millis), labels);
    list->Gauge("kvfs_job_next_attempt_timestamp_seconds",
                "When a background job repeats a failed attempt, or 0.",
                seconds(job.next_attempt_millis), labels);
  }
}

const char* HealthName(env::JobHealth health) {
  return health == env::JobHealth::kOk        ? "ok"
         : health == env::JobHealth::kBlocked ? "blocked"
                                              : "failing";
}

std::vector<env::JobState> FailingJobs(const replication::JobMessages& jobs) {
  std::vector<env::JobState> failing = replication::DecodeJobs(jobs);
  std::erase_if(failing,
                [](const env::JobState& job) { return job.health != env::JobHealth::kFailing; });
  return failing;
}

const char* AdviceFor(const env::JobState& job) {
  if (job.name == "content-check" && job.last_error.code() == Code::kCorruption) {
    return "Start a machine that has them, restore them from a backup, or delete them; see "
           "doc/guides/lost-machines.md.";
  }
  if (job.name == node::kLocalDamageJob.name) {
    return "Check that machine's disk. `kvfs rebuild --local FOLDER` there keeps the readable "
           "ones. A backup has the others.";
  }
  if (job.name == node::kStoreDamageJob.name || job.name == journal::kSendJob.name) {
    return "Check that machine's disk. If the folder syncs with others, run `kvfs rebuild FOLDER` "
           "there; otherwise see doc/operations/recovery.md, \"Data is damaged\".";
  }
  if (job.name == "content-repair") {
    return "Check that machine's disk, and switch on a machine that has the content. If none has "
           "it, run `kvfs rebuild FOLDER` on the damaged one, which names the lost files.";
  }
  const bool fetches = job.name == journal::kFetchJob.name || job.name == journal::kKeepJob.name;
  if (fetches && job.last_error.code() == Code::kCorruption) {
    return "Check the disk of the machine that has this content, and run `kvfs rebuild FOLDER` "
           "there.";
  }
  if (job.name == journal::kReceiveJob.name && job.last_error.code() == Code::kCorruption) {
    return "Run `kvfs status` on both machines; it names the one whose store is damaged.";
  }
  if (job.name == "vault") {
    return job.last_error.code() == Code::kNoSpace
               ? "Make room at the vault's place; the upload then continues. Or run `kvfs vault "
                 "check --tidy`, which gives up the vault's earlier states as far as needed."
               : "Until then that machine and the vault may lack each other's changes; `kvfs sync` "
                 "there tries again.";
  }
  switch (job.last_error.code()) {
    case Code::kNoSpace:
      return "Free space on the full disk, or raise its capacity; the job then continues.";
    case Code::kReadOnly:
      return "Check the disk, then restart the daemon that uses it.";
    default:
      return "Check the disk, and run `kvfs-admin fsck`.";
  }
}

// Prometheus reserves the label "job".
MetricList::Labels LabelsOf(const env::JobState& job) {
  return {{"name", job.name}, {"peer", job.peer == 0 ? "" : std::to_string(job.peer)}};
}

}  // namespace kvfs::ops
