// Walks over the files of a derived tree that have chunks, and over the chunks of one file.
#pragma once

#include <functional>
#include <vector>

#include "kvcore/env/scheduler.h"
#include "kvcore/journal/log/tree_store.h"

namespace kvfs::journal::vault {

using VisitFile = std::function<Task<Status>(client::ChunkRef)>;
// Calls `visit` for each file that may have chunks or withheld bytes, until it fails.
Task<Status> ForEachFile(replication::LocalStore* store, const client::TreeRules* rules,
                         env::Scheduler* scheduler, const VisitFile* visit);

// Returns the bytes of a node whose children are to be visited; else nothing.
using VisitChunk = std::function<Task<Result<Bytes>>(client::ChunkDrop)>;
// Calls `visit` from `tops` down, in the order of the content, until it fails.
Task<Status> ForEachChunk(std::vector<client::ChunkDrop> tops, const client::TreeRules* rules,
                          const VisitChunk* visit);

}  // namespace kvfs::journal::vault
