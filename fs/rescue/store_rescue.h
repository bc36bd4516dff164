// Copies what is readable from a damaged store into a new one. Both functions create the store
// `to`, and sync it.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "fs/offline/waiter.h"
#include "fs/rescue/lost_commits.h"
#include "kvcore/engine/util/options.h"
#include "kvcore/env/env.h"
#include "kvcore/model/types.h"

namespace kvfs::fs {

// Returns true only if another machine is known to have the chunk.
using IsChunkElsewhere = std::function<bool(const replication::ChunkId&)>;

// The unsent work that a rescue could not keep.
struct UnsentLoss {
  uint64_t changes = 0;        // that are unreadable, and that no other machine is known to have
  bool is_end_lost = false;    // there may have been further changes after the last readable one
  int64_t after_millis = 0;    // the time of the last change before the first lost one, or 0
  std::set<std::string> lost;  // the paths whose latest content is lost
  std::set<std::string> doubtful;  // other paths that a lost change may have concerned
};

// Copies what a synced folder's other machines may lack: the chunks, the journal's records, its
// unsealed commits as one more record, and a thin machine's pins. Chunks and records never change,
// so it does no harm if the damage uncovers some that were deleted.
Result<UnsentLoss> RescueStore(const engine::Options& options, env::Env env, const Waiter& wait,
                               const std::string& from, const std::string& to,
                               const IsChunkElsewhere& is_elsewhere);

// Copies the items and chunks of a standalone store, and returns the gaps in its logs. The copy has
// gaps, so it is only to be read.
Result<std::vector<LostCommits>> RescueItems(const engine::Options& options, env::Env env,
                                             const Waiter& wait, const std::string& from,
                                             const std::string& to);

}  // namespace kvfs::fs
