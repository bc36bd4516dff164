#include "kvcore/model/job_messages.h"

#include <algorithm>

namespace kvfs::replication {
namespace {

constexpr int kMaxJobMessages = 256;
constexpr size_t kMaxJobTextBytes = 1024;

}  // namespace

JobMessages EncodeJobs(const std::vector<env::JobState>& jobs) {
  JobMessages messages;
  for (const env::JobState& job : jobs) {
    pb::JobState* const message = messages.Add();
    message->set_name(job.name);
    message->set_peer(job.peer);
    message->set_activity(job.activity);
    message->set_health(static_cast<uint32_t>(job.health));
    message->set_last_error_code(static_cast<uint32_t>(job.last_error.code()));
    message->set_last_error(job.last_error.message());
    message->set_failures(job.failures);
    message->set_last_error_millis(job.last_error_millis);
    message->set_last_progress_millis(job.last_progress_millis);
    message->set_next_attempt_millis(job.next_attempt_millis);
  }
  return messages;
}

std::vector<env::JobState> DecodeJobs(const JobMessages& messages) {
  constexpr auto kWorstHealth = static_cast<uint32_t>(env::JobHealth::kFailing);
  std::vector<env::JobState> jobs;
  for (int i = 0; i < std::min(messages.size(), kMaxJobMessages); ++i) {
    const pb::JobState& message = messages[i];
    jobs.push_back({.name = message.name().substr(0, kMaxJobTextBytes),
                    .peer = message.peer(),
                    .activity = message.activity().substr(0, kMaxJobTextBytes),
                    .health = static_cast<env::JobHealth>(std::min(message.health(), kWorstHealth)),
                    .last_error = StatusFromWire(message.last_error_code(), message.last_error()),
                    .failures = message.failures(),
                    .last_error_millis = message.last_error_millis(),
                    .last_progress_millis = message.last_progress_millis(),
                    .next_attempt_millis = message.next_attempt_millis()});
  }
  return jobs;
}

Status StatusFromWire(uint32_t code, const std::string& message) {
  const bool is_known = code <= static_cast<uint32_t>(Code::kOutcomeUnknown);
  return {is_known ? static_cast<Code>(code) : Code::kIoError, message.substr(0, kMaxJobTextBytes)};
}

}  // namespace kvfs::replication
