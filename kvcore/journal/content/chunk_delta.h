// Sends a chunk as its difference from *bases*, chunks that the receiver probably has. Pure, except
// for the function that reads them.
#pragma once

#include <functional>
#include <optional>
#include <vector>
#include "kvcore/journal/log/record.h"

namespace kvfs::journal {

using ChunkReader = std::function<Result<Bytes>(const replication::ChunkId&)>;

// Replaces the chunk's data by a delta, if some of `candidates` make it much smaller. Returns
// whether it did. The likeliest candidates come first.
bool EncodeDelta(const std::vector<replication::ChunkId>& candidates, const ChunkReader& read,
                 pb::ChunkData* chunk);
// Returns the bytes that have the chunk's hash, or nullopt if a base is missing or anything is
// damaged. The caller then fetches the whole chunk.
std::optional<Bytes> DecodeDelta(const pb::ChunkData& chunk, const ChunkReader& read);

}  // namespace kvfs::journal
