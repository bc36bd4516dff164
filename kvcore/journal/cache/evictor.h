// Evictor: measures the cache of a thin member, and removes references that a full member has
// confirmed. Borrows its parts. Thread-safe.
#pragma once

#include <functional>
#include <set>
#include <vector>

#include "kvcore/journal/cache/cache_index.h"
#include "kvcore/journal/cache/full_members.h"
#include "kvcore/journal/cache/recent_uses.h"

namespace kvfs::journal {

class Evictor {
 public:
  using File = client::ContentCache::File;
  struct Parts {
    const CacheIndex* index = nullptr;
    FullMembers* full = nullptr;
    RecentUses* uses = nullptr;
    std::function<Task<Result<bool>>(File)> is_pinned;
  };
  struct Survey {
    client::ContentCache::Usage usage;
    std::vector<File> victims;  // files with cached bytes, in the order of eviction
  };
  enum class Held : uint8_t { kStay, kGo };  // see RecentUses::Hold()

  Evictor(const Shared& shared, Parts parts) : shared_(shared), parts_(std::move(parts)) {}

  // Reused files that fit into `protected_bytes` become victims last.
  Task<Result<Survey>> TakeSurvey(uint64_t protected_bytes);
  // Evicts from these files, in order, until about `bytes` are gone. Returns how many are.
  Task<Result<uint64_t>> Evict(const std::vector<File>* files, uint64_t bytes, Held held);
  // Returns the files that refer to any of the cached chunks of these.
  Result<std::set<File>> SharersOf(const std::vector<File>& files) const;
  // Gives the full members all that they lack of the cache.
  Task<Status> HandBack();

 private:
  // Gives the chunks to a full member first. Returns the bytes that it has evicted.
  Task<Result<uint64_t>> EvictBatch(std::vector<CacheEntry> entries, Held held);

  const Shared shared_;
  const Parts parts_;
};

}  // namespace kvfs::journal
