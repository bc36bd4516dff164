#include "fs/files/write_bases.h"

#include <set>

#include "fs/files/content_reader.h"

namespace kvfs::fs {

Task<Errno> HoldWriteBases(client::ContentCache* cache, ChunkReader* chunks, FileState* state,
                           std::optional<uint64_t> offset, uint64_t size) {
  Snapshot file;
  uint64_t begin = 0;
  bool is_first = false;
  {
    const std::lock_guard lock(state->mutex);
    file = state->TakeSnapshot();
    begin = offset.value_or(state->EffectiveSize());
    is_first = state->dirty.empty();
  }
  if (!file.content->chunked || size == 0) {
    co_return Errno();
  }
  const Geometry& geometry = chunks->geometry();
  std::set<uint64_t> positions;
  for (const uint64_t position : {geometry.ChunkOf(begin), geometry.ChunkOf(begin + size - 1)}) {
    const uint64_t start = geometry.StartOf(position);
    const uint64_t length = geometry.LengthIn(position, file.content->size);
    if (length > 0 && (begin > start || begin + size < start + length)) {
      positions.insert(position);
    }
  }
  if (is_first) {  // the commit may compact the patch into its chunks
    KVFS_CO_ASSIGN_OR_RETURN(const auto runs, PatchOf(file, geometry));
    for (const PatchRun& run : runs) {
      positions.insert(geometry.ChunkOf(run.offset));
    }
  }
  for (const uint64_t position : positions) {
    const auto ids = co_await chunks->FindChunks(&file.content->tree, position, 1);
    Status kept = ids.status();
    if (ids.ok() && ids->front() != kHole) {
      const client::ChunkRef ref{file.ref.home, file.ref.ino, 0, position};
      cache->Hold(ids->front());
      kept = (co_await cache->Keep(ids->front(), ref)).status();
    }
    if (!kept.ok() && kept.code() != Code::kNotFound) {  // else the commit loads the newer version
      co_return ToErrno(kept);
    }
  }
  co_return Errno();
}

}  // namespace kvfs::fs
