#include "tools/mount_daemon/admin/command_steps.h"

namespace kvfs::tools {
namespace {

// A script is one job. Its undo must still be a step apart from the mistake and from what follows.
Step StepOfHistory(fs::CallerSteps* steps, const admin::HistoryRequest& request, uint32_t pid) {
  const bool is_undo = request.action() == admin::HistoryRequest::UNDO;
  if (request.is_dry_run() || !(is_undo || request.action() == admin::HistoryRequest::REWIND)) {
    return {};
  }
  return steps->tracker().BeginApart(steps->JobOf(pid), is_undo ? "kvfs undo" : "kvfs rewind");
}

// A resolve changes some files through the mount, and has the daemon change others.
Step StepOfConflicts(fs::CallerSteps* steps, const admin::ConflictsRequest& request, uint32_t pid) {
  if (request.begins_settling()) {
    return steps->tracker().BeginAnew(steps->JobOf(pid), "kvfs resolve");
  }
  const bool settles = request.action() != admin::ConflictsRequest::LIST && !request.is_dry_run();
  return settles || request.has_discard() || !request.rival().empty() ? steps->OfThread(pid)
                                                                      : Step();
}

}  // namespace

Step StepOfCommand(fs::CallerSteps* steps, const ops::AdminRequest& request, uint32_t pid) {
  if (request.has_history()) {
    return StepOfHistory(steps, request.history(), pid);
  }
  if (request.has_conflicts()) {
    return StepOfConflicts(steps, request.conflicts(), pid);
  }
  const admin::LocalRequest& local = request.local();
  const bool changes_sides = local.action() != admin::LocalRequest::COUNT &&
                             local.action() != admin::LocalRequest::LIST && !local.is_dry_run();
  return changes_sides || request.has_clone() ? steps->OfThread(pid) : Step();
}

}  // namespace kvfs::tools
