#include "fs/resolver/conflict_resolver.h"

#include "fs/resolver/copies.h"
#include "fs/resolver/executor.h"
#include "fs/resolver/goals.h"
#include "fs/resolver/rivals.h"

namespace kvfs::fs {

ConflictResolver::ConflictResolver(client::Client* client, env::Env env, ContentKeeper* contents)
    : executor_(std::make_unique<resolver::Executor>(client, env, contents)) {}

ConflictResolver::~ConflictResolver() = default;

Task<Errno> ConflictResolver::Resolve(resolver::Goal goal) {
  const Errno done = co_await executor_->Run(std::move(goal));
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
