#include "tools/mount_daemon/allocator.h"

#include <sys/prctl.h>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <new>
#include <utility>

#include "kvcore/base/thread_cache.h"

// Of tcmalloc, which the sanitizers' builds and the unit tests do without.
// NOLINTBEGIN(readability-identifier-naming)
extern "C" {
[[gnu::weak]] void MallocExtension_ReleaseFreeMemory();
[[gnu::weak]] size_t MallocExtension_GetEstimatedAllocatedSize(size_t size);
[[gnu::weak]] int MallocExtension_GetNumericProperty(const char* property, size_t* value);
[[gnu::weak]] int MallocExtension_SetNumericProperty(const char* property, size_t value);
}
// NOLINTEND(readability-identifier-naming)

namespace kvfs::tools {
namespace {

// Returns 0 if the allocator does not say.
size_t TransferCacheBytes() {
  size_t bytes = 0;
  MallocExtension_GetNumericProperty("tcmalloc.transfer_cache_free_bytes", &bytes);
  return bytes;
}

// tcmalloc has no call that empties its transfer cache, in which threads pass batches of free
// objects to each other. Each of those keeps its page in use. So this allocates the objects, and
// frees them while the thread has no cache, which returns them to their pages one by one.
void DrainTransferCache(size_t object_bytes) {
  // A thread gets whole batches only once it has asked for each smaller number.
  const size_t batch = std::clamp<size_t>((size_t{64} << 10) / object_bytes, 2, 32);
  const size_t objects_per_round = batch * (batch + 3) / 2;
  struct Taken {
    Taken* next;
  };
  Taken* taken = nullptr;
  for (size_t before = SIZE_MAX, now = TransferCacheBytes(); now < before;
       before = std::exchange(now, TransferCacheBytes())) {
    for (size_t i = 0; i < objects_per_round; ++i) {
      taken = new (::operator new(object_bytes)) Taken{taken};
    }
  }
  ReleaseThreadCache();
  while (taken != nullptr) {
    ::operator delete(std::exchange(taken, taken->next));
  }
}

// Each task waits briefly for the others, so that no thread takes two of them.
void ReleaseWorkerCaches(env::Scheduler* scheduler, int threads) {
  struct Meeting {
    std::mutex mutex;
    std::condition_variable changed;
    int absent = 0;
  };
  const auto meeting = std::make_shared<Meeting>();
  meeting->absent = threads + 1;
  const auto attend = [meeting] {
    constexpr std::chrono::milliseconds kPatience{10};
    ReleaseThreadCache();
    std::unique_lock lock(meeting->mutex);
    if (--meeting->absent == 0) {
      meeting->changed.notify_all();
    }
    meeting->changed.wait_for(lock, kPatience, [&] { return meeting->absent == 0; });
  };
  for (int i = 0; i < threads; ++i) {
    scheduler->Post(env::Priority::kForeground, attend);
  }
  attend();
}

}  // namespace

void AllowLargeThreadCaches(bool is_allowed) {
  constexpr size_t kLargeBytes = size_t{16} << 20;  // of all threads together
  constexpr size_t kSmallBytes = size_t{512} << 10;
  if (MallocExtension_SetNumericProperty != nullptr) {
    MallocExtension_SetNumericProperty("tcmalloc.max_total_thread_cache_bytes",
                                       is_allowed ? kLargeBytes : kSmallBytes);
  }
}

void ReleaseFreePages(env::Scheduler* scheduler, int threads) {
  constexpr size_t kLargestCachedBytes = size_t{256} << 10;
  constexpr size_t kWorthDrainingBytes = size_t{256} << 10;
  if (MallocExtension_ReleaseFreeMemory == nullptr) {
    return;
  }
  ReleaseWorkerCaches(scheduler, threads);
  if (TransferCacheBytes() >= kWorthDrainingBytes) {
    for (size_t bytes = sizeof(void*); bytes <= kLargestCachedBytes; ++bytes) {
      bytes = std::max(bytes, MallocExtension_GetEstimatedAllocatedSize(bytes));  // its size class
      DrainTransferCache(bytes);
    }
  }
  MallocExtension_ReleaseFreeMemory();
}

void AllowHugePages(bool is_allowed) {
  static const bool kStartedWithout = prctl(PR_GET_THP_DISABLE, 0UL, 0UL, 0UL, 0UL) != 0;
  if (!kStartedWithout) {  // A failure costs only memory or speed.
    (void)prctl(PR_SET_THP_DISABLE, is_allowed ? 0UL : 1UL, 0UL, 0UL, 0UL);
  }
}

}  // namespace kvfs::tools
