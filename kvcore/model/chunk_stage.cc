#include "kvcore/model/chunk_stage.h"

#include "kvcore/env/parallel.h"
#include "kvcore/model/keys.h"

namespace kvfs::replication {
namespace {

Status StageChunk(LocalStore* store, ChunkChange* change) {
  // Only a guess: PlanChunk() checks again under the lock.
  KVFS_ASSIGN_OR_RETURN(const bool exists, store->Contains(ChunkDataKey(change->id)));
  if (exists) {
    return Status::Ok();
  }
  Result<Bytes> staged = store->StageLarge(*change->data);
  // The batch then brings the bytes itself, and only it knows whether they may use the reserve.
  if (staged.status().code() == Code::kNoSpace) {
    return Status::Ok();
  }
  KVFS_ASSIGN_OR_RETURN(change->staged, std::move(staged));
  return Status::Ok();
}

}  // namespace

Task<Status> StageChunks(LocalStore* store, env::Scheduler* scheduler,
                         std::vector<ChunkChange>* changes) {
  std::vector<ChunkChange*> with_data;
  for (ChunkChange& change : *changes) {
    if (change.data.has_value()) {
      with_data.push_back(&change);
    }
  }
  std::vector<Status> outcomes(with_data.size());
  const std::function<void(size_t)> stage = [&](size_t i) {
    outcomes[i] = StageChunk(store, with_data[i]);
  };
  co_await env::InParallel(scheduler, with_data.size(), stage);
  for (Status& outcome : outcomes) {
    if (!outcome.ok()) {
      co_return std::move(outcome);
    }
  }
  co_return Status::Ok();
}

void UnstageUnused(LocalStore* store, bool is_committed, const std::vector<ChunkChange>& changes) {
  for (const ChunkChange& change : changes) {
    if (change.staged.has_value() && !(is_committed && change.staged_is_used)) {
      store->Unstage(*change.staged);
    }
  }
}

}  // namespace kvfs::replication
