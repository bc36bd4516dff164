// CacheIndex: the chunk references of a thin member, ordered by file. The store orders them by
// chunk, and the same batches keep this table equal to them. Thread-safe.
#pragma once

#include <atomic>
#include <vector>

#include "kvcore/api/content_cache.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

struct CacheEntry {
  replication::ChunkId id{};
  replication::ChunkRef ref;
  uint32_t bytes = 0;
  int64_t millis = 0;
  Dot record;  // zero if no record has put it

  client::ContentCache::File file() const { return {ref.home, ref.ino}; }
};

// Fails with kCorruption.
Result<CacheEntry> ParseCacheEntry(ByteView key, ByteView value);

class CacheIndex final : public replication::ReferenceObserver {
 public:
  // Reads all entries, or those of one file, a page at a time. One task uses it.
  class Cursor {
   public:
    explicit Cursor(replication::LocalStore* store);
    Cursor(replication::LocalStore* store, client::ContentCache::File file);

    bool HasMore() const { return !next_.empty(); }
    Result<std::vector<CacheEntry>> Next();

   private:
    replication::LocalStore* const store_;
    Bytes next_;
    Bytes end_;
  };

  explicit CacheIndex(const Shared& shared) : shared_(shared), store_(shared.journal->store()) {}

  // Call it before any chunk changes.
  Status Load();
  bool is_built() const { return is_built_; }
  // For a node that has become thin, and for one that is thin no more.
  Task<Status> Build();
  Task<Status> Erase();

  // Counts the bytes of all data entries that were added since the start.
  uint64_t added_bytes() const { return added_bytes_; }
  Result<std::optional<CacheEntry>> Find(const replication::ChunkId& id,
                                         const replication::ChunkRef& ref) const;
  // Whether the file has any chunk at this position or the one before.
  bool HasChunkNear(replication::ChunkRef ref) const;

  Status OnPut(const replication::ChunkChange& change, std::optional<Dot> record,
               std::vector<replication::StoreWrite>* writes) override;
  void OnDrop(const replication::ChunkChange& change,
              std::vector<replication::StoreWrite>* writes) override;

 private:
  Task<Status> AddListed(const replication::pb::ListedChunk* chunk);

  const Shared shared_;
  replication::LocalStore* const store_;
  std::atomic<bool> is_built_{false};
  std::atomic<uint64_t> added_bytes_{0};
};

// Replaces or erases a value of the cache, without a sync.
Status WriteCacheState(replication::LocalStore* store, CacheState state,
                       std::optional<Bytes> value);

}  // namespace kvfs::journal
