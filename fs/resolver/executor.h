// Executor: loads, plans and commits goals. It plans many at once, and gives the plans that touch
// different items one commit, so that a merge takes few round trips.
//
// Borrows its arguments. Thread-safe.
#pragma once

#include "fs/names/namespace.h"
#include "fs/resolver/loader.h"

namespace kvfs::fs::resolver {

class Executor {
 public:
  // Is asked before each step. If it says no, the remaining goals fail with EINTR.
  using Permit = std::function<Task<bool>()>;

  // Only background jobs have a `permit`.
  Executor(client::Client* client, env::Env env, ContentKeeper* contents, Permit permit = {});

  // Returns each goal's outcome. A failed goal does not stop others. `depth` counts the goals that
  // wait for these.
  Task<std::vector<Outcome>> Run(std::vector<Goal> goals, int depth = 0);
  Task<Errno> Run(Goal goal);
  const Loader& loader() const { return loader_; }

 private:
  struct Attempt {
    Goal goal;
    Plan plan{};
    Errno outcome = kRetry;  // until the changes and operations have succeeded or failed for good
    std::set<Ino> directories{};
    int retries = 0;
    bool commits_alone = false;  // after a shared commit has failed

    void Retry();
  };
  using Attempts = std::vector<Attempt*>;

  Task<bool> MayGoOn() const;
  // Plans the goals and carries out what it can. At least one of them ends or counts a retry.
  Task<void> RunRound(Attempts attempts, int depth);
  // Commits the changes that fit together, and returns the attempts that have none left.
  Task<Attempts> Commit(Attempts planned);
  // Gives the plans that only remove a subdirectory of the same parent one commit. The operations
  // of a commit that fails stay in their plans, so that each gets its own outcome.
  Task<void> RemoveTogether(const Attempts* attempts);
  Task<void> RunOperations(Attempt* attempt);
  Task<Errno> Call(const Operation* operation);
  Task<void> RunStages(std::vector<Attempt>* attempts, int depth);

  client::Client* const client_;
  const Loader loader_;
  Namespace names_;  // resolves nothing itself
  const Permit permit_;
};

}  // namespace kvfs::fs::resolver
