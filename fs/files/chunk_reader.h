// ChunkReader: chunks and tree nodes from the cache, else from the store. Two readers
// of one missing chunk make one read. Owned by the FileManager; thread-safe.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "fs/content/content.h"
#include "fs/content/node_set.h"
#include "fs/content/tree_walk.h"
#include "fs/model/types.h"
#include "fs/files/chunk_cache.h"
#include "kvcore/base/task.h"
#include "kvcore/api/client.h"
#include "kvcore/api/local_replica.h"
#include "kvcore/chunks/client/transfer_window.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/env/env.h"

namespace kvfs::fs {

inline Geometry GeometryOf(const client::StoreInfo& info) {
  Geometry geometry;
  geometry.chunk_bytes = info.chunk_bytes;
  return geometry;
}

class ChunkReader {
 public:
  ChunkReader(client::Client* client, env::Env env, const Geometry& geometry, uint64_t cache_bytes);

  // The file and position for which a chunk is read. With it, a thin member caches it on its disk.
  using Owner = std::optional<client::ChunkRef>;
  // Null unless this machine is a thin member.
  client::ContentCache* disk_cache() const;

  // The whole chunk. kNotFound: it was given back; whoever named it has an old record.
  Task<Result<ChunkCache::Entry>> ReadWhole(ChunkId id, Owner owner = std::nullopt);
  // Part `part` of the chunk (kPartBytes each; short or empty at its end), from the whole one if
  // that is cached.
  struct Part {
    ChunkCache::Entry bytes;
    uint64_t offset = 0;  // of bytes->front() in the chunk
  };
  Task<Result<Part>> ReadPart(ChunkId id, uint32_t part, Owner owner = std::nullopt);

  // Brings chunks into the cache, as many at a time as the link takes. Skips holes.
  Task<Status> Prefetch(std::vector<ChunkId> ids);
  // Returns how many chunks must be in flight to fill the link to the store.
  uint64_t window_chunks() const { return window_.bytes() / geometry_.chunk_bytes; }

  // Reads what `nodes` misses.
  Task<Status> Fetch(NodeSet* nodes);
  // The names of chunks [first, first + count).
  Task<Result<std::vector<ChunkId>>> FindChunks(const ChunkTree* tree, uint64_t first,
                                                uint64_t count);

  // As lseek(2) with SEEK_DATA or SEEK_HOLE.
  Task<FsResult<uint64_t>> Seek(const Content* content, uint64_t offset, int whence);

  void Remember(const ChunkId& id, ChunkCache::Entry bytes) {
    cache_.Insert(id, ChunkCache::kWhole, std::move(bytes));
  }
  void Evict(const ChunkId& id) { cache_.Erase(id); }
  void EvictAll() { cache_.Clear(); }

  const Geometry& geometry() const { return geometry_; }
  const ChunkCache& cache() const { return cache_; }

 private:
  bool MustFetch(const ChunkId& id, const Owner& owner) const;
  std::optional<Part> FindCached(const ChunkId& id, uint32_t part);
  Task<Result<Part>> ReadThrough(ChunkId id, uint32_t part, Owner owner, env::AsyncMutex* turn);

  client::Client* const client_;
  const env::Env env_;
  const Geometry geometry_;
  const size_t max_prefetch_chunks_;  // more would push each other out of the cache
  ChunkCache cache_;
  client::TransferWindow window_;
  std::mutex mutex_;  // guards reading_, and the copying of its pointers
  // Held over a read from the store, so that others find the result in the cache.
  std::map<ChunkId, std::shared_ptr<env::AsyncMutex>> reading_;
};

}  // namespace kvfs::fs
