#include "tools/admin/render/render_jobs.h"

#include <array>
#include <ctime>

#include "kvcore/ops/job_status.h"
#include "tools/admin/render/render.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/time_input.h"

namespace kvfs::tools {
namespace {

std::string StuckJobLines(const std::string& owner, const replication::JobMessages& jobs) {
  std::string text;
  for (const env::JobState& job : replication::DecodeJobs(jobs)) {
    if (job.health == env::JobHealth::kOk) {
      continue;
    }
    const bool is_failing = job.health == env::JobHealth::kFailing;
    const std::string progress = job.last_progress_millis == 0
                                     ? "no progress since its start"
                                     : "last progress " + LocalTimeText(job.last_progress_millis);
    text += Wrapped(" ", owner + (is_failing ? " cannot " : " waits to ") +
                             Printable(job.activity + ": " + job.last_error.message()));
    text += "   " + progress + "; next attempt " + LocalTimeText(job.next_attempt_millis) + "\n";
    text += is_failing ? Wrapped("  ", ops::AdviceFor(job)) : "";
  }
  return text;
}

std::string StuckJobSection(const std::string& lines) {
  return lines.empty() ? "" : "\nBackground jobs\n" + lines;
}

}  // namespace

nlohmann::json JobsJson(const replication::JobMessages& jobs) {
  nlohmann::json out = nlohmann::json::array();
  for (const env::JobState& job : replication::DecodeJobs(jobs)) {
    out.push_back({{"name", job.name},
                   {"peer", job.peer},
                   {"state", ops::HealthName(job.health)},
                   {"failures", job.failures},
                   {"last_error", job.last_error.message()},
                   {"last_error_code", CodeName(job.last_error.code())},
                   {"last_error_millis", job.last_error_millis},
                   {"last_progress_millis", job.last_progress_millis},
                   {"next_attempt_millis", job.next_attempt_millis}});
  }
  return out;
}

std::string StuckJobsText(const admin::StatusResponse& status) {
  std::string lines = status.jobs_node() == 0 ? StuckJobLines("this mount", status.jobs()) : "";
  for (const admin::NodeStatus& node : status.nodes()) {
    lines += StuckJobLines(NodeLabel(node.node_id(), node.name()), node.stuck_jobs());
  }
  return StuckJobSection(lines);
}

std::string StuckJobsText(const admin::JournalStatus& journal) {
  std::string lines = StuckJobLines("this machine", journal.stuck_jobs());
  for (const admin::JournalPeer& peer : journal.peers()) {
    lines += StuckJobLines(NodeLabel(peer.node_id(), peer.name()), peer.stuck_jobs());
  }
  return StuckJobSection(lines);
}

std::string LocalTimeText(int64_t millis) { return FormatLocalTime(millis * 1000); }

}  // namespace kvfs::tools
