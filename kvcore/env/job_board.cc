#include "kvcore/env/job_board.h"

#include <algorithm>
#include <utility>

namespace kvfs::env {
namespace {

bool NeedsPerson(const Status& error) {
  return error.code() == Code::kNoSpace || error.code() == Code::kIoError ||
         error.code() == Code::kCorruption || error.code() == Code::kReadOnly;
}

JobHealth HealthAfter(const JobKind& kind, const Status& error, int64_t failing_micros) {
  if (NeedsPerson(error)) {
    return JobHealth::kFailing;
  }
  const bool is_blocked = kind.is_urgent || failing_micros >= JobBoard::kBlockedAfterMicros;
  return is_blocked ? JobHealth::kBlocked : JobHealth::kOk;
}

}  // namespace

std::vector<JobState> JobBoard::List() const {
  const std::lock_guard lock(mutex_);
  std::vector<JobState> jobs;
  for (const auto& [key, entry] : entries_) {
    jobs.push_back(entry.state);
  }
  return jobs;
}

std::vector<JobState> JobBoard::ListStuck() const {
  const std::lock_guard lock(mutex_);
  std::vector<JobState> jobs;
  for (const auto& [key, entry] : entries_) {
    if (entry.state.health != JobHealth::kOk) {
      jobs.push_back(entry.state);
    }
  }
  return jobs;
}

void JobBoard::SetStuckOn(NodeId node, std::vector<JobState> jobs) {
  const std::lock_guard lock(mutex_);
  std::vector<JobState>& known = peers_[node];
  for (const JobState& job : jobs) {
    const auto is_same = [&job](const JobState& other) {
      return other.name == job.name && other.peer == job.peer && other.health == job.health;
    };
    if (job.health == JobHealth::kFailing && std::ranges::none_of(known, is_same)) {
      LogStuck(node, job);
    }
  }
  known = std::move(jobs);
}

std::vector<JobState> JobBoard::StuckOn(NodeId node) const {
  const std::lock_guard lock(mutex_);
  const auto found = peers_.find(node);
  return found == peers_.end() ? std::vector<JobState>() : found->second;
}

int64_t JobBoard::PatienceOf(const JobKind& kind, NodeId peer) const {
  constexpr int64_t kFailingMicros = 30'000'000;  // no event tells that a person has freed space
  const std::lock_guard lock(mutex_);
  const auto found = entries_.find({kind.name, peer});
  if (found == entries_.end() || found->second.state.next_attempt_millis == 0) {
    return kUntilWoken;
  }
  const bool is_failing = found->second.state.health == JobHealth::kFailing;
  return std::min(scheduler_.BackOff(), is_failing ? kFailingMicros : kUntilWoken);
}

void JobBoard::RecordSuccess(const JobKind& kind, NodeId peer, bool has_progressed) {
  const std::lock_guard lock(mutex_);
  Entry& entry = EntryOf(kind, peer);
  entry.state.health = JobHealth::kOk;
  entry.state.next_attempt_millis = 0;
  if (has_progressed) {
    entry.state.last_progress_millis = clock_->WallNanos() / 1'000'000;
  }
  if (std::exchange(entry.logged, JobHealth::kOk) != JobHealth::kOk) {
    logger_(JobHealth::kOk, "no longer stuck trying to " + entry.state.activity);
  }
}

void JobBoard::RecordFailure(const JobKind& kind, NodeId peer, const Status& error,
                             int64_t retry_micros) {
  const std::lock_guard lock(mutex_);
  const int64_t now = clock_->MonotonicMicros();
  Entry& entry = EntryOf(kind, peer);
  JobState& job = entry.state;
  if (job.next_attempt_millis == 0) {
    entry.failing_since_micros = now;
  }
  ++job.failures;
  job.last_error = error;
  job.last_error_millis = clock_->WallNanos() / 1'000'000;
  job.next_attempt_millis = std::max<int64_t>(job.last_error_millis + retry_micros / 1000, 1);
  job.health = HealthAfter(kind, error, now - entry.failing_since_micros);
  if (job.health > entry.logged && LogStuck(0, job)) {
    entry.logged = job.health;
  }
}

JobBoard::Entry& JobBoard::EntryOf(const JobKind& kind, NodeId peer) {
  const auto [at, is_new] = entries_.try_emplace({kind.name, peer});
  if (is_new) {
    JobState& job = at->second.state;
    job.name = kind.name;
    job.peer = peer;
    job.activity = std::string(kind.activity) + (peer == 0 ? "" : " node " + std::to_string(peer));
  }
  return at->second;
}

bool JobBoard::LogStuck(NodeId node, const JobState& job) {
  const int64_t now = clock_->MonotonicMicros();
  std::erase_if(logged_at_micros_,
                [now](const auto& logged) { return now - logged.second >= kLogAgainMicros; });
  const std::string subject = (node == 0 ? "" : "node " + std::to_string(node) + " ") +
                              (job.health == JobHealth::kFailing ? "cannot " : "waiting to ") +
                              job.activity;
  const bool is_due = logger_ && logged_at_micros_.emplace(subject, now).second;
  if (is_due) {
    logger_(job.health, subject + ": " + job.last_error.message());
  }
  return is_due;
}

void Job::Report(const Status& outcome, int64_t retry_micros) const {
  if (board_ == nullptr) {
    return;
  }
  if (outcome.ok()) {
    board_->RecordSuccess(kind_, peer_, /*has_progressed=*/true);
  } else {
    board_->RecordFailure(kind_, peer_, outcome, retry_micros);
  }
}

void Job::ReportIdle() const {
  if (board_ != nullptr) {
    board_->RecordSuccess(kind_, peer_, /*has_progressed=*/false);
  }
}

void Job::ReportPass(const Result<bool>& has_worked, int64_t retry_micros) const {
  if (has_worked.ok() && !*has_worked) {
    ReportIdle();
  } else {
    Report(has_worked.status(), retry_micros);
  }
  if (has_worked.ok() && *has_worked) {
    Wake(board_);
  }
}

int64_t Job::Patience() const {
  return board_ == nullptr ? kUntilWoken : board_->PatienceOf(kind_, peer_);
}

void Wake(JobBoard* board) {
  if (board != nullptr) {
    board->scheduler()->Wake();
  }
}

bool IsIdle(JobBoard* board) { return board != nullptr && board->scheduler()->is_idle(); }

int64_t BackOff(JobBoard* board) { return board == nullptr ? 0 : board->scheduler()->BackOff(); }

void KeepWorst(Status* worst, const Status& outcome) {
  if (worst->ok() || (NeedsPerson(outcome) && !NeedsPerson(*worst))) {
    *worst = outcome;
  }
}

bool IsUnanswered(const Status& outcome) {
  return outcome.code() == Code::kUnavailable || outcome.code() == Code::kOutcomeUnknown;
}

}  // namespace kvfs::env
