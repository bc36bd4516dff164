// JobBoard: the last error, last progress and next attempt of each background job of a process, and
// the stuck jobs that its peers have reported. It feeds `status`, the metrics and the log.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/env/clock.h"
#include "kvcore/env/job_scheduler.h"
#include "kvcore/env/message_bus.h"
#include "kvcore/env/stop_flag.h"

namespace kvfs::env {

// Both texts are string literals.
struct JobKind {
  std::string_view name;      // for JSON and metrics, so it never changes
  std::string_view activity;  // completes "cannot ..."; a peer's node id is appended
  bool is_urgent = false;  // a program has already failed, so it is blocked from its first failure
};

// The numbers are sent between nodes.
enum class JobHealth : uint8_t {
  kOk = 0,
  kBlocked = 1,  // by an error that usually ends by itself, such as a missing majority
  kFailing = 2,  // with an error that needs a person: a full, damaged or read-only store
};

// Times are milliseconds since 1970, or 0 for none.
struct JobState {
  std::string name;
  NodeId peer = 0;  // of a job that runs once for each peer
  std::string activity;
  JobHealth health = JobHealth::kOk;
  Status last_error;  // stays after the job has recovered
  uint64_t failures = 0;
  int64_t last_error_millis = 0;
  int64_t last_progress_millis = 0;
  int64_t next_attempt_millis = 0;  // only after a failed attempt
};

// Thread-safe.
class JobBoard {
 public:
  // Leader changes and restarts cause brief errors, which are not worth a user's attention.
  static constexpr int64_t kBlockedAfterMicros = 10'000'000;
  // A job that alternates between failure and success is logged at most this often.
  static constexpr int64_t kLogAgainMicros = 600'000'000;

  // Called when a job becomes stuck, and when it recovers. It must not call the board, and may be
  // empty.
  using Logger = std::function<void(JobHealth health, const std::string& line)>;

  JobBoard(Clock* clock, Logger logger)
      : clock_(clock), logger_(std::move(logger)), scheduler_(clock) {}

  JobScheduler* scheduler() { return &scheduler_; }

  // Returns the jobs of this process that have run, ordered by name and peer.
  std::vector<JobState> List() const;
  // Returns those of them that are blocked or failing.
  std::vector<JobState> ListStuck() const;

  // Replaces the stuck jobs of another node, and logs those that have begun to fail.
  void SetStuckOn(NodeId node, std::vector<JobState> jobs);
  std::vector<JobState> StuckOn(NodeId node) const;

 private:
  friend class Job;

  struct Entry {
    JobState state;
    int64_t failing_since_micros = 0;   // valid while state.next_attempt_millis is set
    JobHealth logged = JobHealth::kOk;  // the worst that was logged since the last success
  };

  // Returns how long the job may wait for an event, given its last attempt.
  int64_t PatienceOf(const JobKind& kind, NodeId peer) const;
  void RecordSuccess(const JobKind& kind, NodeId peer, bool has_progressed);
  void RecordFailure(const JobKind& kind, NodeId peer, const Status& error, int64_t retry_micros);
  // These require mutex_.
  Entry& EntryOf(const JobKind& kind, NodeId peer);
  // `node` is 0 for this process. Returns false if the line was held back.
  bool LogStuck(NodeId node, const JobState& job);

  Clock* const clock_;
  const Logger logger_;
  JobScheduler scheduler_;
  mutable std::mutex mutex_;  // guards the rest
  std::map<std::pair<std::string_view, NodeId>, Entry> entries_;
  std::map<NodeId, std::vector<JobState>> peers_;
  std::map<std::string, int64_t> logged_at_micros_;  // by job and health, within kLogAgainMicros
};

// As the functions of the board's JobScheduler. A process without a board is always active.
void Wake(JobBoard* board);
bool IsIdle(JobBoard* board);
int64_t BackOff(JobBoard* board);

// The handle through which a job reports each attempt. The board may be null.
class Job {
 public:
  Job(JobBoard* board, const JobKind& kind, NodeId peer = 0)
      : board_(board), kind_(kind), peer_(peer) {}

  // Records progress, or the error and that the job tries again in `retry_micros`.
  void Report(const Status& outcome, int64_t retry_micros) const;
  // Records that the job has nothing to do, which ends a failure but is no progress.
  void ReportIdle() const;
  // Does one of the two for a pass that returns whether it found work. Work is an event.
  void ReportPass(const Result<bool>& has_worked, int64_t retry_micros) const;

  // Returns how long an idle process may leave the job alone: a failed attempt is repeated.
  int64_t Patience() const;

 private:
  JobBoard* board_;
  JobKind kind_;
  NodeId peer_;
};

// Keeps the first error of an attempt in `worst`, unless a later one needs a person and it does
// not.
void KeepWorst(Status* worst, const Status& outcome);
// Whether a call has failed only because its peer did not answer.
bool IsUnanswered(const Status& outcome);

}  // namespace kvfs::env
