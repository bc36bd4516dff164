// Copies what is readable from a damaged store into a new one. Both functions create the store
// `to`, and sync it.
#pragma once

#include <functional>
#include <string>

#include "kvcore/engine/util/options.h"
#include "kvcore/env/env.h"
#include "kvcore/model/types.h"

namespace kvfs::tools {

// Returns true only if another machine is known to have the chunk.
using IsChunkElsewhere = std::function<bool(const replication::ChunkId&)>;

// Copies what a synced folder's other machines may lack: the chunks, the journal's records and a
// thin machine's pins. Chunks and records never change, so it does no harm if the damage uncovers
// some that were deleted.
Status RescueStore(const engine::Options& options, env::Env env, const std::string& from,
                   const std::string& to, const IsChunkElsewhere& is_elsewhere);

// Copies the items and chunks of a standalone store. The copy has gaps, so it is only to be read.
// Fails with kCorruption if the store does not open.
Status RescueItems(const engine::Options& options, env::Env env, const std::string& from,
                   const std::string& to);

}  // namespace kvfs::tools
