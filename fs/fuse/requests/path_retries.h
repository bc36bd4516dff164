// PathRetries: the threads whose open, unlink, rmdir or rename the kernel is repeating because it
// was answered ESTALE.
//
// The kernel repeats such a call once, looking up every component again, and hands a second ESTALE
// to the program. Its requests do not say that they belong to a retry, so they are recognised by
// their thread id. Owned by the FuseServer. Thread-safe.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <mutex>
#include <optional>
#include <unordered_map>

#include "fs/mount/vfs.h"

namespace kvfs::fs {

class PathRetries {
 public:
  // Starts a retry if a first attempt is about to be answered ESTALE. `ino`: what was to be opened.
  void Failed(int32_t thread, PathAttempt attempt, Errno error, Ino ino = 0);
  // Returns kRepeated if a lookup by the thread may belong to a retry. The caller must then read
  // the name from the store, keep the kernel from caching it, and call LookedUp.
  PathAttempt OfLookup(int32_t thread);
  // `found` is 0 if the lookup failed.
  void LookedUp(int32_t thread, Ino found);
  // Ends the thread's retry. Returns kRepeated if there was one, and it led to `ino` if given (0
  // for a create).
  PathAttempt End(int32_t thread, std::optional<Ino> ino = std::nullopt);

  // A retry that fails in the kernel sends no such request, so it ends after so long without a
  // request, or after so many lookups.
  static constexpr std::chrono::seconds kMaxPause{2};
  static constexpr int kMaxLookups = 128;

 private:
  struct Retry {
    Ino target = 0;  // what the last lookup found
    int lookups = 0;
    std::chrono::steady_clock::time_point last_request;
  };

  std::atomic<bool> any_{false};  // !retries_.empty(); keeps the lock off the common path
  std::mutex mutex_;              // guards retries_
  std::unordered_map<int32_t, Retry> retries_;
};

}  // namespace kvfs::fs
