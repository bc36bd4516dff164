#include "fs/meta/conflict/conflict_resolver.h"

#include <algorithm>

#include "fs/meta/conflict/copies.h"
#include "fs/meta/conflict/executor.h"
#include "fs/meta/conflict/goal_queue.h"
#include "fs/meta/conflict/goals.h"
#include "fs/meta/conflict/rivals.h"

namespace kvfs::fs {

ConflictResolver::ConflictResolver(client::Client* client, env::Env env, ContentKeeper* contents)
    : client_(client),
      executor_(std::make_unique<resolver::Executor>(client, env, contents)),
      queue_(std::make_unique<resolver::GoalQueue>(executor_.get(), env.scheduler)) {}

ConflictResolver::~ConflictResolver() = default;

Task<Errno> ConflictResolver::Resolve(resolver::Goal goal) {
  // A version whose successor is on its way would get a copy of its own.
  constexpr int64_t kAwaitIncomingMicros = 3'000'000;
  Errno done;
  if (client::LocalReplica* const replica = client_->local_replica()) {
    (void)co_await replica->AwaitIncoming(kAwaitIncomingMicros);
    done = co_await queue_->Run(std::move(goal));
  } else {  // a directory whose replicas are out of reach must not hold up the others
    done = co_await executor_->Run(std::move(goal));
  }
  co_return done == resolver::kPostponed ? Errno() : done;
}

Task<Errno> ConflictResolver::ResolveInode(InodeRef ref) {
  return Resolve(resolver::ResolveInode(ref));
}

Task<Errno> ConflictResolver::ResolveEntry(Ino directory, Bytes ck) {
  return Resolve(resolver::ResolveName(directory, std::move(ck)));
}

Task<FsResult<bool>> ConflictResolver::ResolveItems(Ino home, std::vector<Bytes> cks) {
  resolver::Goal goal = resolver::ResolveItems(home, std::move(cks));
  const Errno done = co_await executor_->Run(std::move(goal));
  if (!done.ok() && done != resolver::kPostponed) {
    co_return done;
  }
  co_return done.ok();
}

Task<bool> ConflictResolver::IsHidden(InodeRef ref) {
  const resolver::Goal goal = resolver::Reveal(ref);
  std::set<Ino> directories;
  const auto plan = co_await executor_->loader().LoadAndPlan(&goal, &directories);
  co_return plan.ok() && !plan->stages.empty();
}

Task<Errno> ConflictResolver::Reveal(const std::vector<InodeRef>& refs) {
  std::vector<resolver::Goal> goals(refs.size());
  std::ranges::transform(refs, goals.begin(), resolver::Reveal);
  return ResolveTogether(std::move(goals));
}

Task<Errno> ConflictResolver::ResolveEntries(Ino directory, const std::vector<Bytes>& cks) {
  std::vector<resolver::Goal> goals(cks.size());
  std::ranges::transform(cks, goals.begin(), [directory](const Bytes& ck) {
    return resolver::ResolveName(directory, ck);
  });
  return ResolveTogether(std::move(goals));
}

Task<Errno> ConflictResolver::ResolveTogether(std::vector<resolver::Goal> goals) {
  const resolver::Plan plan{.stages = {std::move(goals)}};
  return Resolve(
      {[plan](const resolver::Snapshot&) -> resolver::Planned<resolver::Plan> { return plan; }});
}

Task<FsResult<InodeRef>> ConflictResolver::CopyOf(InodeRef original, LostContent lost) {
  resolver::Goal goal;
  goal.plan = [&](const resolver::Snapshot& snapshot) {
    return PlanCopyForWriter(snapshot, original, lost);
  };
  const Errno done = co_await executor_->Run(std::move(goal));
  KVFS_CO_RETURN_IF_ERROR(done);
  co_return resolver::CopyRefOf(original, lost);
}

Task<FsResult<Bytes>> ConflictResolver::RecordRival(Ino directory, Bytes name, Ino rival_directory,
                                                    Bytes rival_name) {
  const pb::Link winner = resolver::LinkAt(directory, name);
  const pb::Link loser = resolver::LinkAt(rival_directory, rival_name);
  Bytes conflict_name;
  resolver::Goal goal;
  goal.plan = [&](const resolver::Snapshot& snapshot) -> resolver::Planned<resolver::Plan> {
    resolver::Plan plan;
    KVFS_ASSIGN_OR_RETURN(conflict_name, NoteRival(snapshot, winner, loser, &plan.changes));
    return plan;
  };
  const Errno done = co_await executor_->Run(std::move(goal));
  KVFS_CO_RETURN_IF_ERROR(done);
  co_return conflict_name;
}

}  // namespace kvfs::fs
