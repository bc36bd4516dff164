// Writes the bytes of a commit's new chunks before its locks are taken, because compressing and
// writing them takes much longer than the rest of the commit.
#pragma once

#include <vector>

#include "kvcore/env/scheduler.h"
#include "kvcore/model/chunk_plan.h"

namespace kvfs::replication {

// Sets `staged` in the changes whose bytes the store lacks, as far as they fit without its reserve.
// UnstageUnused() must follow, also after an error.
Task<Status> StageChunks(LocalStore* store, env::Scheduler* scheduler,
                         std::vector<ChunkChange>* changes);

// Releases the staged bytes that the commit did not store.
void UnstageUnused(LocalStore* store, bool is_committed, const std::vector<ChunkChange>& changes);

}  // namespace kvfs::replication
