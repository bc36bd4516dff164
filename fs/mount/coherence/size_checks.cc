#include "fs/mount/coherence/size_checks.h"

#include <algorithm>
#include <utility>

namespace kvfs::fs {

SizeChecks::Handle SizeChecks::Begin(Ino ino, std::function<void()> start_attempt) {
  const std::lock_guard lock(mutex_);
  const auto check = checks_.emplace(ino, Check{.start_attempt = std::move(start_attempt)});
  check->second.start_attempt();
  return check;
}

void SizeChecks::End(Handle check, bool is_verified) {
  const std::lock_guard lock(mutex_);
  if (is_verified) {
    attributes_->SetMaxSize(check->first, check->second.max_size);
  }
  checks_.erase(check);
}

void SizeChecks::NoteSent(Ino ino, uint64_t size) {
  constexpr int kMaxAttempts = 8;  // each may block one of the notifier's threads
  const std::lock_guard lock(mutex_);
  for (auto [at, end] = checks_.equal_range(ino); at != end; ++at) {
    Check& check = at->second;
    check.max_size = std::max(check.max_size, size);
    const bool is_new_size = std::exchange(check.last_sent, size) != size;
    if (is_new_size && check.attempts < kMaxAttempts) {
      ++check.attempts;
      check.start_attempt();
    }
  }
}

void SizeChecks::NoteRaised(Ino ino, uint64_t size) {
  const std::lock_guard lock(mutex_);
  for (auto [at, end] = checks_.equal_range(ino); at != end; ++at) {
    at->second.max_size = std::max(at->second.max_size, size);
  }
}

}  // namespace kvfs::fs
