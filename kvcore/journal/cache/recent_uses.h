// RecentUses: which files were used lately, and on which chunks buffered writes build. Thread-safe.
#pragma once

#include <deque>
#include <map>
#include <mutex>
#include <set>

#include "kvcore/api/content_cache.h"
#include "kvcore/model/local_store.h"
#include "kvcore/model/types.h"

namespace kvfs::journal {

// Orders files by their claim to stay. A scan opens each file once, or a few times in a row, so it
// cannot outrank a file that programs come back to.
struct UseRank {
  enum class Reuse : uint8_t { kNone, kInARow, kLater };

  Reuse reuse = Reuse::kNone;
  int64_t last_millis = 0;

  auto operator<=>(const UseRank&) const = default;
};

class RecentUses {
 public:
  using Use = client::ContentCache::Use;

  static UseRank RankOf(const Use& use);
  // Returns the write that stores or erases an entry.
  static replication::StoreWrite RowOf(uint64_t ino, const std::optional<Use>& use);

  Status Load(replication::LocalStore* store);
  // Writes the entries that have changed.
  Status Save(replication::LocalStore* store);

  std::optional<Use> Find(uint64_t ino) const;
  // Replaces or erases an entry. A full table forgets its lower-ranking half.
  void Set(uint64_t ino, std::optional<Use> use);
  std::vector<client::ContentCache::File> KeptFiles() const;

  void Hold(const replication::ChunkId& id);
  bool IsHeld(const replication::ChunkId& id) const;

 private:
  std::mutex saving_;

  mutable std::mutex mutex_;               // guards the rest
  std::map<uint64_t, Use> uses_;           // by inode
  std::set<uint64_t> unsaved_;             // changed or erased
  std::deque<replication::ChunkId> held_;  // the latest first
};

}  // namespace kvfs::journal
