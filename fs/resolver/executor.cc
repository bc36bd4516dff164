#include "fs/resolver/executor.h"

#include <algorithm>
#include <map>
#include "fs/model/change_batch.h"

namespace kvfs::fs::resolver {
namespace {

constexpr size_t kGoalsPerRound = 128;
// Each retry means that another writer has got on, so only a faulty store reaches this.
constexpr int kMaxRetries = 200;

// Above the deepest tree that is restored or united. Only goals that wait for each other get here.
constexpr int kMaxDepth = 1200;

bool HasFailed(Errno outcome) { return !outcome.ok() && outcome != kPostponed; }

template <typename T>
Errno ErrorOf(const FsResult<T>& result) {
  return result.ok() ? Errno() : result.error();
}

}  // namespace

void Executor::Attempt::Retry() { outcome = ++retries < kMaxRetries ? kRetry : Errno(EIO); }

Executor::Executor(client::Client* client, env::Env env, ContentKeeper* contents, Permit permit)
    : client_(client),
      loader_(client, env.clock, contents, /*is_awaited=*/!permit),
      names_({.orphan_grace_micros = kGraceMillis * 1000,
              .policy = PolicyOf(true, client),
              .unites_directories = true},
             client, env, nullptr),
      permit_(std::move(permit)) {}

Task<bool> Executor::MayGoOn() const {
  if (!permit_) {
    co_return true;
  }
  co_return co_await permit_();
}

Task<Errno> Executor::Run(Goal goal) {
  std::vector<Goal> goals;
  goals.push_back(std::move(goal));
  const std::vector<Outcome> outcomes = co_await Run(std::move(goals));
  co_return outcomes.front().error;
}

Task<std::vector<Outcome>> Executor::Run(std::vector<Goal> goals, int depth) {
  if (depth > kMaxDepth) {
    co_return std::vector<Outcome>(goals.size(), {ELOOP});
  }
  std::vector<Attempt> attempts;
  std::vector<size_t> attempt_of_goal;
  std::map<Bytes, size_t> attempt_of_key;
  for (Goal& goal : goals) {
    const size_t next = attempts.size();
    attempt_of_goal.push_back(
        goal.key.empty() ? next : attempt_of_key.emplace(goal.key, next).first->second);
    if (attempt_of_goal.back() == next) {
      attempts.push_back({.goal = std::move(goal)});
    }
  }
  Attempts round;
  for (size_t next = 0, width = kGoalsPerRound; next < attempts.size() || !round.empty();) {
    for (; next < attempts.size() && round.size() < width; ++next) {
      round.push_back(&attempts[next]);
    }
    Attempts taken(round.begin(),
                   round.begin() + static_cast<ptrdiff_t>(std::min(width, round.size())));
    co_await RunRound(std::move(taken), depth);
    const size_t ended =
        std::erase_if(round, [](const Attempt* one) { return one->outcome != kRetry; });
    // Plans that cannot share a commit are made again, so a wide round of them wastes reads.
    width = std::clamp<size_t>(4 * ended, kGoalsPerRound / 16, kGoalsPerRound);
  }
  co_await RunStages(&attempts, depth);
  std::vector<Outcome> outcomes;
  for (const size_t attempt : attempt_of_goal) {
    outcomes.push_back({attempts[attempt].outcome, attempts[attempt].directories});
  }
  co_return outcomes;
}

Task<void> Executor::RunRound(Attempts attempts, int depth) {
  const bool may_go_on = co_await MayGoOn();
  if (!may_go_on) {
    std::ranges::for_each(attempts, [](Attempt* attempt) { attempt->outcome = EINTR; });
    co_return;
  }
  std::vector<Task<Planned<Plan>>> plannings;
  for (Attempt* attempt : attempts) {
    plannings.push_back(loader_.LoadAndPlan(&attempt->goal, &attempt->directories));
  }
  Attempts planned;
  Attempts blocked;
  std::vector<Goal> prerequisites;
  for (size_t i = 0; i < attempts.size(); ++i) {
    Task<Planned<Plan>>& planning = plannings[i];
    Planned<Plan> result = co_await planning;
    attempts[i]->plan = result.ok() ? std::move(*result) : Plan();
    if (result.ok()) {
      planned.push_back(attempts[i]);
    } else if (result.error().prerequisite.has_value()) {
      blocked.push_back(attempts[i]);
      prerequisites.push_back(*result.error().prerequisite);
    } else if (result.error().error == kRetry) {
      attempts[i]->Retry();
    } else {
      attempts[i]->outcome = result.error().error;
    }
  }
  const Attempts committed = co_await Commit(std::move(planned));
  co_await RemoveTogether(&committed);
  for (Attempt* attempt : committed) {  // in turn, since they would block each other's directories
    co_await RunOperations(attempt);
  }
  const std::vector<Outcome> met = co_await Run(std::move(prerequisites), depth + 1);
  for (size_t i = 0; i < blocked.size(); ++i) {
    blocked[i]->outcome = met[i].error;
    blocked[i]->directories.insert(met[i].directories.begin(), met[i].directories.end());
    if (met[i].error.ok()) {
      blocked[i]->Retry();
    }
  }
}

Task<Executor::Attempts> Executor::Commit(Attempts planned) {
  Attempts done;
  Attempts sharing;
  ChangeBatch batch;
  for (Attempt* attempt : planned) {
    if (attempt->plan.changes.empty()) {
      done.push_back(attempt);
      continue;
    }
    attempt->plan.changes.AllowFrozen();  // snapshots conflict too
    const bool may_join =
        sharing.empty() || !(attempt->commits_alone || sharing.front()->commits_alone);
    if (may_join && batch.Add(attempt->plan.changes)) {
      sharing.push_back(attempt);
    }
  }
  if (sharing.empty()) {
    co_return done;
  }
  const Errno outcome = co_await batch.Commit(client_);
  for (Attempt* attempt : sharing) {
    if (outcome.ok()) {
      done.push_back(attempt);
    } else if (outcome == kRetry || sharing.size() > 1) {
      // One lost race says little. More of them, or an error, may be due to one of these plans.
      attempt->commits_alone = outcome != kRetry || attempt->retries > 1;
      attempt->Retry();
    } else {
      attempt->outcome = outcome;
    }
  }
  co_return done;
}

Task<void> Executor::RemoveTogether(const Attempts* attempts) {
  std::map<Ino, std::vector<Attempts>> batches;  // by parent
  for (Attempt* attempt : *attempts) {
    const std::vector<Operation>& operations = attempt->plan.operations;
    if (operations.size() == 1 && operations[0].kind == Operation::Kind::kRemoveDirectory) {
      std::vector<Attempts>& of_parent = batches[operations[0].directory];
      if (of_parent.empty() || of_parent.back().size() + 1 == ChangeBatch::kMaxKeys) {
        of_parent.emplace_back();
      }
      of_parent.back().push_back(attempt);
    }
  }
  for (const auto& [parent, of_parent] : batches) {
    for (const Attempts& batch : of_parent) {
      std::set<Bytes> names;
      for (const Attempt* attempt : batch) {
        names.insert(attempt->plan.operations[0].name);
      }
      const bool may_go_on = co_await MayGoOn();
      if (!may_go_on || names.size() == 1) {
        continue;
      }
      const Errno removed = co_await names_.RemoveDirectories(DirectoryRef(parent), names);
      if (removed.ok()) {
        std::ranges::for_each(batch, [](Attempt* attempt) { attempt->plan.operations.clear(); });
      }
    }
  }
}

Task<void> Executor::RunOperations(Attempt* attempt) {
  attempt->outcome = attempt->plan.is_incomplete ? kPostponed : Errno();
  for (const Operation& operation : attempt->plan.operations) {
    const Errno error = co_await Call(&operation);
    if (error.ok()) {
      continue;
    }
    // These three mean that a program or another mount has changed the directory meanwhile.
    attempt->plan.stages.clear();
    attempt->outcome = error == ENOENT || error == ENOTEMPTY ? kPostponed : error;
    if (error == EEXIST) {
      attempt->Retry();
    }
    break;
  }
}

Task<Errno> Executor::Call(const Operation* operation) {
  constexpr uint32_t kPrivateMode = 0700;
  const InodeRef directory = DirectoryRef(operation->directory);
  const bool may_go_on = co_await MayGoOn();
  if (!may_go_on) {
    co_return EINTR;
  }
  if (operation->kind == Operation::Kind::kMakePrivateDirectory) {
    const Credentials root;
    co_return ErrorOf(
        co_await names_.MakeDirectory(directory, operation->name, kPrivateMode, root));
  }
  if (operation->kind == Operation::Kind::kRemoveDirectory) {
    co_return ErrorOf(co_await names_.RemoveDirectory(directory, operation->name));
  }
  co_return ErrorOf(co_await names_.Rename(directory, operation->name,
                                           DirectoryRef(operation->new_directory),
                                           operation->new_name, RenameMode::kNoReplace));
}

Task<void> Executor::RunStages(std::vector<Attempt>* attempts, int depth) {
  bool has_more = true;
  for (size_t stage = 0; std::exchange(has_more, false); ++stage) {
    std::vector<Goal> goals;
    Attempts owners;
    for (Attempt& attempt : *attempts) {
      if (stage < attempt.plan.stages.size() && !HasFailed(attempt.outcome)) {
        has_more = true;
        std::ranges::move(attempt.plan.stages[stage], std::back_inserter(goals));
        owners.resize(goals.size(), &attempt);
      }
    }
    if (goals.empty()) {
      continue;
    }
    const std::vector<Outcome> outcomes = co_await Run(std::move(goals), depth + 1);
    for (size_t i = 0; i < owners.size(); ++i) {
      owners[i]->directories.insert(outcomes[i].directories.begin(), outcomes[i].directories.end());
      if (!outcomes[i].error.ok() && !HasFailed(owners[i]->outcome)) {
        owners[i]->outcome = outcomes[i].error;
      }
    }
  }
}

}  // namespace kvfs::fs::resolver
