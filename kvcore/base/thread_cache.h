// The allocator keeps megabytes of free objects for each thread, which only that thread can give
// back. Without tcmalloc, as in the sanitizers' builds, there is nothing to do.
#pragma once

#include <cstdint>
#include <optional>

// NOLINTNEXTLINE(readability-identifier-naming)
extern "C" [[gnu::weak]] void MallocExtension_MarkThreadIdle();

namespace kvfs {

// Empties the calling thread's cache. Until it allocates again, what it frees bypasses all caches.
inline void ReleaseThreadCache() {
  if (MallocExtension_MarkThreadIdle != nullptr) {
    MallocExtension_MarkThreadIdle();
  }
}

// Wakes a thread once after its last work, to empty its cache. Each thread has its own.
class ThreadCacheWatch {
 public:
  static constexpr int64_t kRestMicros = 10'000'000;

  void NoteWork(int64_t now_micros) { due_micros_ = now_micros + kRestMicros; }
  // Empties the cache if that is due. Returns the time-out for epoll_wait(2).
  int PrepareSleep(int64_t now_micros) {
    if (due_micros_.has_value() && *due_micros_ <= now_micros) {
      due_micros_.reset();
      ReleaseThreadCache();
    }
    return due_micros_.has_value() ? static_cast<int>((*due_micros_ - now_micros) / 1000) + 1 : -1;
  }

 private:
  std::optional<int64_t> due_micros_;
};

}  // namespace kvfs
