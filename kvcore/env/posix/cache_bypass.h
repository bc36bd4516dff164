// CacheBypass: which reads of one file go past the page cache (doc/design/engine.md). Where the
// cache is too small for what is read, finding pages for a large read takes as long as the disk
// does, and drives out others that were worth as much.
//
// Owned by the open file. Thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <utility>

namespace kvfs::env::posix {

// The bytes of the pages that the page cache has of a range of a file; `size` 0: to its end.
// Nothing where the kernel does not tell: cachestat(2) came with Linux 6.5.
std::optional<uint64_t> CachedBytes(int fd, uint64_t offset, size_t size);

class CacheBypass {
 public:
  using Probe = std::function<std::optional<uint64_t>(uint64_t offset, size_t size)>;
  // `cached_bytes`: CachedBytes of the file.
  explicit CacheBypass(Probe cached_bytes) : cached_bytes_(std::move(cached_bytes)) {}

  // Before each read. True only for sizes that a DirectReader takes.
  bool Applies(uint64_t offset, size_t size);

 private:
  // Whether it helps to let misses into the cache: it does if the cache has more of the file then.
  struct Trial {
    uint64_t cached_before_bytes = 0;
    uint64_t admitted_bytes = 0;
    uint64_t reads = 0;
    uint64_t misses = 0;
  };
  void BeginTrial();  // judges the one before; REQUIRES mutex_

  const Probe cached_bytes_;
  std::mutex mutex_;  // guards the rest
  uint64_t last_offset_ = 0;
  Trial trial_;
  uint64_t reads_since_miss_ = 0;
  bool is_cache_full_ = false;
};

}  // namespace kvfs::env::posix
