#include "fs/history/restore/step_order.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "kvcore/base/step.h"

namespace kvfs::fs::history {

void AddToStep(const pb::StepSummary& part, pb::StepSummary* step) {
  if (step->count() == 0) {
    *step = part;
    return;
  }
  const std::string top = step->changes().empty() ? "" : step->changes(0).path() + "/";
  const auto is_below = [&top](const pb::PathChange& one) { return one.path().starts_with(top); };
  if (std::ranges::all_of(part.changes(), is_below)) {
    step->set_count_below(step->count_below() + part.count());
  }
  step->set_count(step->count() + part.count());
  step->set_created(step->created() + part.created());
  step->set_wall_began(std::min(step->wall_began(), part.wall_began()));
  step->set_wall_first(std::min(step->wall_first(), part.wall_first()));
  step->set_wall_last(std::max(step->wall_last(), part.wall_last()));
  step->set_is_running(step->is_running() || part.is_running());
  step->mutable_changes()->MergeFrom(part.changes());
}

std::vector<pb::StepSummary> MergeSteps(std::vector<pb::StepSummary> shared,
                                        std::span<const pb::StepSummary> local) {
  std::map<StepId, pb::StepSummary*> by_id;
  for (pb::StepSummary& step : shared) {
    by_id[step.id()] = &step;
  }
  std::vector<const pb::StepSummary*> only_local;
  for (const pb::StepSummary& step : local) {
    if (const auto same = by_id.find(step.id()); same != by_id.end()) {
      AddToStep(step, same->second);
    } else {
      only_local.push_back(&step);
    }
  }
  // Each list keeps its own order, which holds even if the clock was set back.
  std::vector<pb::StepSummary> all;
  auto next_local = only_local.begin();
  for (pb::StepSummary& step : shared) {
    while (next_local != only_local.end() && (*next_local)->wall_began() > step.wall_began()) {
      all.push_back(**next_local++);
    }
    all.push_back(std::move(step));
  }
  while (next_local != only_local.end()) {
    all.push_back(**next_local++);
  }
  std::set<StepId> undone;
  for (pb::StepSummary& step : all) {
    step.set_is_undone(undone.contains(step.id()));
    if (step.undoes() != 0 && !step.is_undone()) {
      undone.insert(step.undoes());
    }
  }
  return all;
}

}  // namespace kvfs::fs::history
