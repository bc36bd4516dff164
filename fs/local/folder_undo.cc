// FolderHistory: the steps of both stores, and their undoing. A step has one id in both.
#include <algorithm>
#include <functional>
#include <set>

#include "fs/history/restore/step_order.h"
#include "fs/local/folder_history.h"

namespace kvfs::fs {
namespace {

using history::MinorChange;
using history::RewindAction;

}  // namespace

Task<FsResult<FolderHistory::StoreSteps>> FolderHistory::LoadSteps(Bytes path, Credentials reader,
                                                                   uint32_t limit,
                                                                   StepId only_step) {
  pb::MomentRequest::Changes question;
  *question.mutable_filter() = history::FilterOf(path, reader);
  question.set_max_steps(limit);
  question.set_only_step(only_step);
  KVFS_CO_ASSIGN_OR_RETURN(const auto shared, co_await shared_->Changes(std::move(question)));
  pb::MomentReply local;
  if (local_ != nullptr) {
    KVFS_CO_ASSIGN_OR_RETURN(local, co_await local_->Steps(path, limit, only_step));
  }
  StoreSteps steps{.shared = {shared.steps().begin(), shared.steps().end()},
                   .local = {local.steps().begin(), local.steps().end()}};
  std::vector<pb::StepSummary> shown = steps.local;
  for (pb::StepSummary& step : shown) {
    local_->ShowPaths(&step);
  }
  std::vector<pb::StepSummary>& newest = steps.merged.newest;
  newest = history::MergeSteps(steps.shared, shown);
  steps.merged.has_more = shared.more() || local.more() || newest.size() > limit;
  newest.resize(std::min<size_t>(newest.size(), limit));
  co_return steps;
}

Task<FsResult<FolderHistory::Steps>> FolderHistory::ListSteps(Bytes path, Credentials reader,
                                                              uint32_t limit, StepId only_step) {
  KVFS_CO_ASSIGN_OR_RETURN(StoreSteps steps, co_await LoadSteps(path, reader, limit, only_step));
  co_return std::move(steps.merged);
}

Task<MinorChange> FolderHistory::Classify(const StoreSteps* steps, StepId id, Bytes path) {
  const auto shared = std::ranges::find(steps->shared, id, &pb::StepSummary::id);
  const auto local = std::ranges::find(steps->local, id, &pb::StepSummary::id);
  MinorChange of_shared = MinorChange::kNone;
  if (shared != steps->shared.end()) {
    of_shared = co_await shared_->Classify(&*shared, path);
    if (of_shared == MinorChange::kNone || local == steps->local.end()) {
      co_return of_shared;
    }
  }
  const MinorChange of_local = co_await local_->Classify(*local, path);
  co_return of_local == MinorChange::kNone || of_shared == MinorChange::kNone ? of_local
                                                                              : of_shared;
}

Task<bool> FolderHistory::IsUndoneInPart(const pb::StepSummary* step, const Steps* all,
                                         history::RewindRequest request) {
  uint64_t taken_back = 0;
  for (const pb::StepSummary& later : all->newest) {
    taken_back += later.undoes() == step->id() && !later.is_undone() ? later.count() : 0;
  }
  if (taken_back >= step->count()) {
    co_return false;
  }
  bool would_change = false;
  request.is_dry_run = true;
  request.report = [&would_change](const RewindAction& action) {
    would_change |=
        action.kind == RewindAction::Kind::kRestored || action.kind == RewindAction::Kind::kRemoved;
  };
  History::Rewound outcome;
  const Errno planned = co_await UndoInBothStores(std::move(request), step->id(), &outcome);
  co_return planned.ok() && would_change;
}

Task<FsResult<FolderHistory::Choice>> FolderHistory::ChooseStep(Bytes path, Credentials reader) {
  // Each listing reads all of history, and each step in it a few rows more.
  constexpr uint32_t kFewSteps = 64;
  constexpr uint32_t kManySteps = 4096;
  Choice choice;
  std::set<StepId> seen;
  for (const uint32_t limit : {kFewSteps, kManySteps}) {
    KVFS_CO_ASSIGN_OR_RETURN(const StoreSteps steps, co_await LoadSteps(path, reader, limit, 0));
    for (const pb::StepSummary& step : steps.merged.newest) {
      if (step.undoes() != 0 || !seen.insert(step.id()).second) {
        continue;
      }
      if (step.is_undone() &&
          !co_await IsUndoneInPart(&step, &steps.merged, {.path = path, .reader = reader})) {
        continue;
      }
      const MinorChange minor = co_await Classify(&steps, step.id(), path);
      if (minor == MinorChange::kNone) {
        choice.step = step.id();
        co_return choice;
      }
      choice.passed_over.emplace_back(step, minor);
    }
    if (!steps.merged.has_more) {
      break;
    }
  }
  co_return choice;
}

// A removed directory has lost its shadow, so its local files are copied into a new one.
Task<Errno> FolderHistory::RestoreLocalBelow(history::RewindRequest request,
                                             const std::vector<Bytes>* returned,
                                             const pb::StepSummary* step) {
  if (returned->empty() || step->author() != 0) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto own, co_await local_->Steps(request.path, 1, step->id()));
  if (own.steps().empty() && !step->program().empty()) {
    co_return Errno();
  }
  // Changes whose step is not known have other ids in each store.
  request.at =
      own.steps().empty() ? step->wall_began() - kStepPauseMicros : own.steps(0).wall_began() - 1;
  for (const Bytes& directory : *returned) {
    request.path = directory;
    KVFS_CO_RETURN_IF_ERROR(co_await local_->RewindBelow(&request));
  }
  co_return Errno();
}

// The same for a directory that another undo has brought back, or that this one must make.
Task<Errno> FolderHistory::RestoreLocalOfRemoved(history::RewindRequest request,
                                                 const std::vector<Bytes>* returned,
                                                 const pb::StepSummary* removed) {
  std::vector<Bytes> done = *returned;
  request.at = removed->wall_began() - 1;
  for (const pb::PathChange& change : removed->changes()) {  // the topmost come first
    const auto contains = [&](const Bytes& top) { return change.path().starts_with(top + "/"); };
    if (change.kind() == pb::PathChange::CREATED || std::ranges::any_of(done, contains)) {
      continue;
    }
    request.path = done.emplace_back(change.path());
    History::Rewound outcome;
    const Errno restored = co_await RewindLocal(&request, &outcome);
    if (!restored.ok()) {
      request.report(
          {.kind = RewindAction::Kind::kFailed, .path = request.path, .error = restored});
    }
  }
  // A summary lists only some changes.
  const uint64_t known = removed->changes_size() + removed->count_below();
  if (returned->empty() && removed->count() > known) {
    const Bytes& last = removed->changes().rbegin()->path();
    request.report({.kind = RewindAction::Kind::kFailed,
                    .path = last.substr(0, last.rfind('/')),
                    .error = history::kLocalFilesLeft});
  }
  co_return Errno();
}

// A shared file that the undo has taken away may have come from a local name outside of the path.
Task<Errno> FolderHistory::RestoreMovedFromElsewhere(history::RewindRequest request, StepId step) {
  const Bytes named = history::FilterOf(request.path, {}).paths(0);
  if (named.empty()) {
    co_return Errno();
  }
  request.path = "/";
  request.displacement = history::Displacement::kNone;
  request.report = [named, report = request.report](const RewindAction& action) {
    if (action.kind == RewindAction::Kind::kRestored &&
        !(action.path + "/").starts_with(named + "/")) {
      report(action);
    }
  };
  History::Rewound outcome;
  const Errno done = co_await local_->Undo(std::move(request), step, &outcome);
  co_return done == history::kNoSuchStep ? Errno() : done;
}

Task<Errno> FolderHistory::UndoInBothStores(history::RewindRequest request, StepId step,
                                            History::Rewound* outcome) {
  const pb::ChangeFilter filter = history::FilterOf(request.path, request.reader);
  if (local_ == nullptr) {
    co_return co_await shared_->Undo(request, filter, step, outcome);
  }
  history::RewindRequest local = request;
  local.displacement = history::Displacement::kOnlyReplace;  // a local file has no other copy
  // The local files come last, but must stop the undo before it has changed anything.
  if (!request.is_dry_run) {
    history::RewindRequest trial = local;
    trial.is_dry_run = true;
    trial.report = [](const RewindAction& /*action*/) {};
    History::Rewound tried;
    const Errno checked = co_await local_->Undo(std::move(trial), step, &tried);
    if (!checked.ok() && checked != history::kNoSuchStep) {
      *outcome = std::move(tried);
      co_return checked;
    }
  }
  std::vector<Bytes> returned;  // the topmost directories that the undo brings back
  bool has_displaced = false;
  request.has_local_names = std::bind_front(&LocalHistory::HasNamesIn, local_);
  request.is_local_name = std::bind_front(&LocalHistory::IsLocalName, local_);
  request.report = [&](const RewindAction& action) {
    if (action.is_new_directory &&
        (returned.empty() || !action.path.starts_with(returned.back() + "/"))) {
      returned.push_back(action.path);
    }
    has_displaced |= action.displaced != nullptr;
    local.report(action);
  };
  const Errno shared = co_await shared_->Undo(request, filter, step, outcome);
  if (!shared.ok() && shared != history::kNoSuchStep) {
    co_return shared;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto removed, co_await local_->StepInRemoved(local.path, step));
  History::Rewound of_local;
  const Errno done = co_await local_->Undo(local, step, &of_local);
  outcome->in_use = of_local.in_use;
  if (!done.ok() && (done != history::kNoSuchStep || !(shared.ok() || removed.has_value()))) {
    co_return done;
  }
  if (has_displaced) {
    KVFS_CO_RETURN_IF_ERROR(co_await RestoreMovedFromElsewhere(local, step));
  }
  KVFS_CO_RETURN_IF_ERROR(co_await RestoreLocalBelow(local, &returned, &outcome->undone));
  if (removed.has_value()) {
    KVFS_CO_RETURN_IF_ERROR(co_await RestoreLocalOfRemoved(local, &returned, &*removed));
    history::AddToStep(*removed, &outcome->undone);
  }
  if (done.ok()) {
    history::AddToStep(of_local.undone, &outcome->undone);
  }
  co_return Errno();
}

Task<Errno> FolderHistory::Undo(history::RewindRequest request, StepId step,
                                History::Rewound* outcome) {
  Step own = StepScope::Current();
  own.undoes = own.id != 0 ? step : 0;
  return InStep(own, [&] { return UndoInBothStores(std::move(request), step, outcome); });
}

}  // namespace kvfs::fs
