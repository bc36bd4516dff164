#include "kvcore/env/posix/cache_bypass.h"

#include <unistd.h>

#include <algorithm>

#include "kvcore/env/posix/direct_reader.h"

namespace kvfs::env::posix {
namespace {

constexpr size_t kLeastBytes = 32u << 10;
// Reads this near to each other are taken to be in order, and left to the kernel's read-ahead.
constexpr uint64_t kNearBytes = 1u << 20;
// One read in so many looks for evictions; once there were some, as many still go through the
// cache, so that what is read often comes to lie there. A prime, which no short cycle of reads
// keeps step with.
constexpr uint32_t kSampleEvery = 17;

}  // namespace

std::optional<CacheState> CacheStateOf(int fd, uint64_t offset, size_t size) {
  // The headers of Debian 12 are older than the call.
  constexpr long kCachestat = 451;
  const struct { uint64_t offset, size; } range{offset, size};
  struct {
    uint64_t cached, dirty, writeback, evicted, recently_evicted;
  } pages{};
  if (::syscall(kCachestat, fd, &range, &pages, 0) != 0) {
    return std::nullopt;
  }
  const auto page_bytes = static_cast<uint64_t>(::getpagesize());
  return CacheState{pages.cached * page_bytes, pages.evicted * page_bytes};
}

bool CacheBypass::Applies(int fd, uint64_t offset, size_t size) {
  if (size < kLeastBytes || size > DirectReader::kMaxBytes) {
    return false;
  }
  const uint64_t last = last_offset_.exchange(offset);
  if (std::max(last, offset) - std::min(last, offset) < kNearBytes) {
    return false;
  }
  const bool is_sample = scattered_reads_++ % kSampleEvery == 0;
  if (!has_evictions_) {
    if (is_sample && CacheStateOf(fd, offset, size).value_or(CacheState()).evicted_bytes > 0) {
      has_evictions_ = true;
    }
    return false;
  }
  const auto state = is_sample ? std::nullopt : CacheStateOf(fd, offset, size);
  return state.has_value() && state->cached_bytes < size;
}

}  // namespace kvfs::env::posix
