// JobRunner: runs the resolver's stored jobs in the background. Borrows its arguments. Thread-safe.
#pragma once

#include <memory>
#include <set>
#include "fs/resolver/conflict_resolver.h"
#include "fs/resolver/job_lease.h"

namespace kvfs::fs {

class JobRunner {
 public:
  // `client` must refuse commits without a majority, or each side would resolve in its own way.
  JobRunner(client::Client* client, env::Env env, ContentKeeper* contents);
  ~JobRunner();

  // Runs those of the jobs that are the resolver's and need not wait. Returns whether any got on,
  // or else the first error. With `is_forced`, it ignores which mount has the lease.
  Task<FsResult<bool>> Run(std::vector<client::WorkItem> jobs, bool is_forced);
  // Makes Run() return soon, from now on. The jobs stay stored.
  void Interrupt() { is_interrupted_ = true; }

 private:
  using Jobs = std::vector<client::WorkItem>;

  Task<bool> MayGoOn(bool is_forced);
  // Returns the directories that the jobs await and that are fully merged.
  Task<std::set<Ino>> FindMerged(const Jobs* jobs);
  // Returns an outcome for each job that has run.
  Task<std::vector<Errno>> RunTogether(Jobs jobs, resolver::Executor* executor);

  JobLease lease_;
  const std::unique_ptr<resolver::Executor> leased_;
  const std::unique_ptr<resolver::Executor> forced_;
  std::atomic<bool> is_interrupted_{false};
};

}  // namespace kvfs::fs
