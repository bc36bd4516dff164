#include "fs/mount/open/closing_drafts.h"

#include <algorithm>

namespace kvfs::fs {
namespace {

// RELEASE is in the kernel's queue before the program goes on, so this covers only a busy machine.
constexpr int64_t kFirstFlushMicros = 50'000;
// A script that closes a duplicate for each line would wait in vain each time.
constexpr int64_t kLaterFlushMicros = 2'000;
constexpr int64_t kReleaseMicros = 1'000'000;

}  // namespace

void ClosingDrafts::NoteFlush(uint64_t handle, InodeRef file) {
  const std::lock_guard lock(mutex_);
  Closing& closing = by_handle_[handle];
  closing.file = file;
  closing.flush = ++flushes_;
  closing.until_micros =
      clock_->MonotonicMicros() + (closing.has_duplicate ? kLaterFlushMicros : kFirstFlushMicros);
  any_ = true;
}

void ClosingDrafts::NoteUse(uint64_t handle) {
  if (!any_) {
    return;
  }
  {
    const std::lock_guard lock(mutex_);
    const auto found = by_handle_.find(handle);
    if (found == by_handle_.end()) {
      return;
    }
    found->second.has_duplicate = true;
    found->second.until_micros = 0;
  }
  changed_.Notify();
}

void ClosingDrafts::BeginRelease(uint64_t handle) {
  if (!any_) {
    return;
  }
  const std::lock_guard lock(mutex_);
  if (const auto found = by_handle_.find(handle); found != by_handle_.end()) {
    found->second.until_micros = clock_->MonotonicMicros() + kReleaseMicros;
  }
}

void ClosingDrafts::NoteFinished(uint64_t handle) {
  if (!any_) {
    return;
  }
  {
    const std::lock_guard lock(mutex_);
    by_handle_.erase(handle);
    any_ = !by_handle_.empty();
  }
  changed_.Notify();
}

int64_t ClosingDrafts::TimeLeft(uint64_t last_flush) const {
  const int64_t now = clock_->MonotonicMicros();
  const std::lock_guard lock(mutex_);
  int64_t left = 0;
  for (const auto& [handle, closing] : by_handle_) {
    if (closing.flush <= last_flush) {
      left = std::max(left, closing.until_micros - now);
    }
  }
  return left;
}

Task<void> ClosingDrafts::Await() {
  if (!any_) {
    co_return;
  }
  const uint64_t last_flush = flushes_;  // later ones must not keep the caller waiting
  for (int64_t left = TimeLeft(last_flush); left > 0; left = TimeLeft(last_flush)) {
    const std::function<bool()> is_over = [this, last_flush] { return TimeLeft(last_flush) == 0; };
    (void)co_await changed_.Await(is_over, std::min(left, kLaterFlushMicros));
  }
}

std::map<uint64_t, InodeRef> ClosingDrafts::LikelyClosed() const {
  const std::lock_guard lock(mutex_);
  std::map<uint64_t, InodeRef> files;
  for (const auto& [handle, closing] : by_handle_) {
    if (!closing.has_duplicate) {
      files.emplace(handle, closing.file);
    }
  }
  return files;
}

}  // namespace kvfs::fs
