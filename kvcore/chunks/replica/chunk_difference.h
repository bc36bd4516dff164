// A chunk as the blocks in which it differs from a stored one. Pure.
#pragma once

#include <optional>

#include "kvcore/model/types.h"
#include "kvcore/proto/storage.pb.h"

namespace kvfs::replication {

// Returns nullopt if that would not halve the chunk.
std::optional<pb::ChunkDifference> MakeDifference(ByteView data, const ChunkBase& base);
// Returns nullopt if the difference is malformed. The caller verifies the hash.
std::optional<Bytes> ApplyDifference(Bytes base, const pb::ChunkDifference& difference);

}  // namespace kvfs::replication
