#include "fs/resolver/job_runner.h"

#include <algorithm>
#include "fs/resolver/executor.h"
#include "fs/resolver/goals.h"

namespace kvfs::fs {

JobRunner::JobRunner(client::Client* client, env::Env env, ContentKeeper* contents)
    : lease_(client, env.clock),
      leased_(std::make_unique<resolver::Executor>(client, env, contents,
                                                   [this] { return MayGoOn(false); })),
      forced_(std::make_unique<resolver::Executor>(client, env, contents,
                                                   [this] { return MayGoOn(true); })) {}

JobRunner::~JobRunner() = default;

Task<bool> JobRunner::MayGoOn(bool is_forced) {
  if (is_interrupted_ || is_forced) {
    co_return !is_interrupted_;
  }
  co_return co_await lease_.Hold();
}

Task<FsResult<bool>> JobRunner::Run(Jobs jobs, bool is_forced) {
  Jobs urgent;
  Jobs others;
  for (client::WorkItem& job : jobs) {
    if (resolver::IsResolverJob(job.key)) {
      (resolver::IsUrgentJob(job.key) ? urgent : others).push_back(std::move(job));
    }
  }
  Errno first;
  for (Jobs* const group : {&urgent, &others}) {
    const std::vector<Errno> outcomes =
        co_await RunTogether(std::move(*group), (is_forced ? forced_ : leased_).get());
    for (const Errno outcome : outcomes) {
      if (outcome.ok()) {
        co_return true;  // it may have left urgent jobs
      }
      if (first.ok() && outcome != resolver::kPostponed && outcome != EINTR) {
        first = outcome;
      }
    }
    if (std::ranges::contains(outcomes, Errno(EINTR))) {
      break;
    }
  }
  if (first.ok()) {
    co_return false;
  }
  lease_.StandBack();
  co_return first;
}

Task<std::set<Ino>> JobRunner::FindMerged(const Jobs* jobs) {
  constexpr size_t kAtOnce = 16;
  std::set<Ino> awaited;
  for (const client::WorkItem& job : *jobs) {
    awaited.merge(resolver::AwaitedBy(job).directories);
  }
  std::set<Ino> merged;
  for (auto next = awaited.begin(); next != awaited.end() && !is_interrupted_;) {
    std::vector<std::pair<Ino, Task<bool>>> merges;
    for (; next != awaited.end() && merges.size() < kAtOnce; ++next) {
      merges.emplace_back(*next, leased_->loader().Merge(*next));
    }
    const size_t before = merged.size();
    for (auto& [directory, merge] : merges) {
      const bool is_merged = co_await merge;
      if (is_merged) {
        merged.insert(directory);
      }
    }
    if (merged.size() == before) {
      break;  // a replica is away, and each further question may cost a time-out
    }
  }
  co_return merged;
}

Task<std::vector<Errno>> JobRunner::RunTogether(Jobs jobs, resolver::Executor* executor) {
  const std::set<Ino> merged = co_await FindMerged(&jobs);
  std::erase_if(jobs, [&merged](const client::WorkItem& job) {
    const resolver::AwaitedKeys awaited = resolver::AwaitedBy(job);
    return !awaited.runs_meanwhile && !std::ranges::includes(merged, awaited.directories);
  });
  std::vector<resolver::Goal> goals(jobs.size());
  std::ranges::transform(jobs, goals.begin(), resolver::RunJob);
  const std::vector<resolver::Outcome> ran = co_await executor->Run(std::move(goals));
  std::vector<Errno> outcomes;
  std::vector<resolver::Goal> endings;
  for (size_t i = 0; i < jobs.size(); ++i) {
    if (ran[i].error.ok() || ran[i].error == resolver::kPostponed) {
      endings.push_back(FinishJob(jobs[i], ran[i],

                                  std::ranges::includes(merged, ran[i].directories)));
    } else {
      outcomes.push_back(ran[i].error);
    }
  }
  const std::vector<resolver::Outcome> ended = co_await executor->Run(std::move(endings));
  std::ranges::transform(ended, std::back_inserter(outcomes), &resolver::Outcome::error);
  co_return outcomes;
}

}  // namespace kvfs::fs
