#include "fs/fuse/requests/path_retries.h"

namespace kvfs::fs {

void PathRetries::Failed(int32_t thread, PathAttempt attempt, Errno error, Ino ino) {
  if (attempt != PathAttempt::kFirst || error != Errno(ESTALE)) {
    return;
  }
  const auto now = std::chrono::steady_clock::now();
  const std::lock_guard lock(mutex_);
  // Threads that have exited leave their entries behind; a slow lookup must not lose its own.
  constexpr std::chrono::minutes kAbandoned{2};
  std::erase_if(retries_,
                [&](const auto& entry) { return now - entry.second.last_request > kAbandoned; });
  retries_[thread] = {.target = ino, .lookups = 0, .last_request = now};
  any_ = true;
}

PathAttempt PathRetries::OfLookup(int32_t thread) {
  if (!any_) {
    return PathAttempt::kFirst;
  }
  const auto now = std::chrono::steady_clock::now();
  const std::lock_guard lock(mutex_);
  const auto retry = retries_.find(thread);
  if (retry == retries_.end()) {
    return PathAttempt::kFirst;
  }
  if (now - retry->second.last_request > kMaxPause || ++retry->second.lookups > kMaxLookups) {
    retries_.erase(retry);
    any_ = !retries_.empty();
    return PathAttempt::kFirst;
  }
  return PathAttempt::kRepeated;
}

void PathRetries::LookedUp(int32_t thread, Ino found) {
  const auto now = std::chrono::steady_clock::now();
  const std::lock_guard lock(mutex_);
  if (const auto retry = retries_.find(thread); retry != retries_.end()) {
    retry->second.target = found;
    retry->second.last_request = now;
  }
}

PathAttempt PathRetries::End(int32_t thread, std::optional<Ino> ino) {
  if (!any_) {
    return PathAttempt::kFirst;
  }
  const auto now = std::chrono::steady_clock::now();
  const std::lock_guard lock(mutex_);
  const auto retry = retries_.extract(thread);
  any_ = !retries_.empty();
  const bool matches = retry && (!ino || retry.mapped().target == *ino) &&
                       now - retry.mapped().last_request <= kMaxPause;
  return matches ? PathAttempt::kRepeated : PathAttempt::kFirst;
}

}  // namespace kvfs::fs
