// The chunks on which a buffered write builds. A thin member fetches them in `write`, because a
// commit that lacks them offline would fail at `close`, and leave the bytes in memory.
#pragma once

#include "fs/files/chunk_reader.h"
#include "fs/files/file_state.h"

namespace kvfs::fs {

// Fetches and holds the chunks that a write of `size` bytes changes in part. No `offset` means an
// append. Fails with ETIMEDOUT if one is out of reach.
Task<Errno> HoldWriteBases(client::ContentCache* cache, ChunkReader* chunks, FileState* state,
                           std::optional<uint64_t> offset, uint64_t size);

}  // namespace kvfs::fs
