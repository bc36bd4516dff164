#include "kvcore/env/posix/cache_bypass.h"

#include <unistd.h>

#include <algorithm>

#include "kvcore/env/posix/direct_reader.h"

namespace kvfs::env::posix {
namespace {

constexpr size_t kLeastBytes = 32u << 10;
// Reads this near to each other are taken to be in order, and left to the kernel's read-ahead.
constexpr uint64_t kNearBytes = 1u << 20;
// Where none has missed lately one read in so many asks the kernel. Into a full cache one miss in
// so many is let, so that what is read often comes to lie there. A prime: no short cycle keeps step
// with it.
constexpr uint64_t kSampleEvery = 17;
constexpr uint64_t kTrialBytes = 1u << 20;

}  // namespace

std::optional<uint64_t> CachedBytes(int fd, uint64_t offset, size_t size) {
  // The headers of Debian 12 are older than the call.
  constexpr long kCachestat = 451;
  const struct { uint64_t offset, size; } range{offset, size};
  struct {
    uint64_t cached, dirty, writeback, evicted, recently_evicted;
  } pages{};
  if (::syscall(kCachestat, fd, &range, &pages, 0) != 0) {
    return std::nullopt;
  }
  return pages.cached * static_cast<uint64_t>(::getpagesize());
}

bool CacheBypass::Applies(uint64_t offset, size_t size) {
  if (size < kLeastBytes || size > DirectReader::kMaxBytes) {
    return false;
  }
  const std::lock_guard lock(mutex_);
  const uint64_t last = std::exchange(last_offset_, offset);
  if (std::max(last, offset) - std::min(last, offset) < kNearBytes) {
    return false;
  }
  ++trial_.reads;
  ++reads_since_miss_;
  const bool asks = reads_since_miss_ < kSampleEvery || reads_since_miss_ % kSampleEvery == 0;
  const uint64_t cached = asks ? cached_bytes_(offset, size).value_or(size) : size;
  if (cached >= size) {
    return false;
  }
  reads_since_miss_ = 0;
  if (trial_.misses == 0 || trial_.admitted_bytes >= kTrialBytes) {
    BeginTrial();
  }
  if (++trial_.misses % kSampleEvery != 0 && is_cache_full_) {
    return true;
  }
  trial_.admitted_bytes += size - cached;
  return false;
}

void CacheBypass::BeginTrial() {
  const uint64_t cached = cached_bytes_(0, 0).value_or(0);
  // A few misses come also with memory to spare, where the system takes back pages that lie idle.
  const bool misses_often = trial_.misses * 4 >= trial_.reads;
  is_cache_full_ = misses_often && cached < trial_.cached_before_bytes + trial_.admitted_bytes / 2;
  trial_ = {.cached_before_bytes = cached};
}

}  // namespace kvfs::env::posix
