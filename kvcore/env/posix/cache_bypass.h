// CacheBypass: which reads of one file go past the page cache (doc/decisions/0112). Where the cache
// is too small for what is read, finding pages for a large read takes as long as the disk does, and
// drives out others that were worth as much.
//
// Owned by the open file. Thread-safe.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace kvfs::env::posix {

// What the page cache has of a range of a file.
struct CacheState {
  uint64_t cached_bytes = 0;   // in whole pages
  uint64_t evicted_bytes = 0;  // were there, and had to make room
};
// Nothing where the kernel does not tell: cachestat(2) came with Linux 6.5.
std::optional<CacheState> CacheStateOf(int fd, uint64_t offset, size_t size);

class CacheBypass {
 public:
  // Before each read. True only for sizes that a DirectReader takes.
  bool Applies(int fd, uint64_t offset, size_t size);

 private:
  std::atomic<uint64_t> last_offset_{0};
  std::atomic<uint32_t> scattered_reads_{0};
  std::atomic<bool> has_evictions_{false};
};

}  // namespace kvfs::env::posix
