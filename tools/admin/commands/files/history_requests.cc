#include "tools/admin/commands/files/history_requests.h"

#include <charconv>
#include <chrono>
#include <format>

#include "tools/admin/connect/ask.h"
#include "tools/admin/render/render_changes.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/time_input.h"
#include "tools/common/os/process.h"

namespace kvfs::tools {
namespace {

Result<int64_t> TimeBeforeStep(uint32_t id, const MountedPath& place) {
  ops::AdminRequest request;
  admin::HistoryRequest* const history = request.mutable_history();
  history->set_action(admin::HistoryRequest::LIST);
  history->set_path(PathInMount(place.path));
  history->set_omits_versions(true);
  history->set_lists_steps(true);
  history->set_limit(1);
  history->set_step(id);
  KVFS_ASSIGN_OR_RETURN(const auto listing, HistoryOf(Ask(place.data_directory, request), place));
  if (listing.steps().empty()) {
    return Status::NotFound(std::format("history has no step {} at {}; `kvfs history` lists them",
                                        FormatStepId(id), place.path));
  }
  const admin::HistoryStep& step = listing.steps(0);
  if (step.lacks_version()) {
    return Status::NotFound(
        std::format("this machine never showed the version before that step; run the command on {}",
                    Printable(step.machine())));
  }
  return step.first() - 1;
}

Result<int64_t> ParsePlan(const std::string& text) {
  int64_t time = 0;
  const char* const end = text.data() + text.size();
  if (std::from_chars(text.data(), end, time).ptr != end || time <= 0) {
    return Status::InvalidArgument(
        std::format("--plan: '{}' is not a plan; `--dry-run --json` prints one", Printable(text)));
  }
  return time;
}

}  // namespace

Result<ops::AdminRequest> HistoryRequestFor(admin::HistoryRequest::Action action,
                                            const HistoryFlags& flags, const MountedPath& place) {
  ops::AdminRequest request;
  admin::HistoryRequest* const history = request.mutable_history();
  history->set_action(action);
  history->set_path(PathInMount(place.path));
  history->set_limit(flags.limit);
  history->set_is_dry_run(flags.dry_run);
  history->set_machine(flags.machine);
  history->set_before_merge(flags.before_merge);
  if (flags.plan.has_value()) {
    KVFS_ASSIGN_OR_RETURN(const int64_t planned_at, ParsePlan(*flags.plan));
    history->set_planned_at(planned_at);
  }
  if (flags.at.has_value()) {
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    const Result<int64_t> at = ParsePastTime(*flags.at, now / std::chrono::microseconds(1));
    KVFS_RETURN_IF_ERROR(at.status().Annotate("--at"));
    history->set_at(*at);
  } else if (flags.id.has_value()) {
    KVFS_ASSIGN_OR_RETURN(const uint32_t id, ParseStepId(*flags.id));
    history->set_step(id);
    if (action != admin::HistoryRequest::UNDO) {
      KVFS_ASSIGN_OR_RETURN(const int64_t at, TimeBeforeStep(id, place));
      history->set_at(at);
    }
  }
  return request;
}

Result<admin::HistoryResponse> HistoryOf(Result<ops::AdminResponse> response,
                                         const MountedPath& place) {
  KVFS_RETURN_IF_ERROR(response.status().Annotate(place.path));
  const admin::HistoryStatus& status = response->history().status();
  if (status.keep_micros() == 0) {
    return Status::NotFound("this filesystem keeps no history; `kvfs history --keep 7d " +
                            ShellWord(place.mountpoint) + "` turns it on for later changes");
  }
  if (response->history().is_out_of_reach()) {
    return Status::NotFound("history reaches back only to " + FormatLocalTime(status.since()) +
                            "; choose that time or a later one, or name a machine that has been "
                            "there longer with `kvfs rewind --as`");
  }
  return std::move(*response->mutable_history());
}

std::string BaseOfSteps(const MountedPath& place) {
  return place.path == place.mountpoint ? "" : PathInMount(place.path);
}

}  // namespace kvfs::tools
