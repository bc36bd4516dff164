#include "fs/mount/open/closing_holds.h"

#include <algorithm>

namespace kvfs::fs {
namespace {

// RELEASE is in the kernel's queue before the program goes on, so this covers only a busy machine.
constexpr int64_t kFirstFlushMicros = 50'000;
// A script that closes a duplicate for each line would wait in vain each time.
constexpr int64_t kLaterFlushMicros = 2'000;
constexpr int64_t kReleaseMicros = 1'000'000;

}  // namespace

void ClosingHolds::NoteFlush(uint64_t handle, InodeRef file, bool is_empty) {
  const std::lock_guard lock(mutex_);
  Closing& closing = by_handle_[handle];
  closing.file = file;
  closing.flush = ++flushes_;
  closing.is_empty = is_empty;
  closing.until_micros =
      clock_->MonotonicMicros() +
      (closing.has_duplicate || is_empty ? kLaterFlushMicros : kFirstFlushMicros);
  any_ = true;
}

void ClosingHolds::NoteUse(uint64_t handle) {
  if (!any_) {
    return;
  }
  {
    const std::lock_guard lock(mutex_);
    const auto found = by_handle_.find(handle);
    if (found == by_handle_.end()) {
      return;
    }
    found->second.has_duplicate = !found->second.is_empty;
    found->second.until_micros = 0;
  }
  changed_.Notify();
}

void ClosingHolds::BeginRelease(uint64_t handle) {
  if (!any_) {
    return;
  }
  const std::lock_guard lock(mutex_);
  if (const auto found = by_handle_.find(handle); found != by_handle_.end()) {
    found->second.until_micros = clock_->MonotonicMicros() + kReleaseMicros;
  }
}

void ClosingHolds::NoteFinished(uint64_t handle) {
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

int64_t ClosingHolds::TimeLeft(uint64_t last_flush, Ino changing) const {
  const int64_t now = clock_->MonotonicMicros();
  const std::lock_guard lock(mutex_);
  int64_t left = 0;
  for (const auto& [handle, closing] : by_handle_) {
    if (closing.flush <= last_flush && closing.file.ino != changing) {
      left = std::max(left, closing.until_micros - now);
    }
  }
  return left;
}

Task<void> ClosingHolds::Await(Ino changing) {
  if (!any_) {
    co_return;
  }
  const uint64_t last_flush = flushes_;  // later ones must not keep the caller waiting
  const std::function<bool()> is_over = [&] { return TimeLeft(last_flush, changing) == 0; };
  while (const int64_t left = TimeLeft(last_flush, changing)) {
    (void)co_await changed_.Await(is_over, std::min(left, kLaterFlushMicros));
  }
}

std::map<uint64_t, InodeRef> ClosingHolds::LikelyClosed() const {
  const std::lock_guard lock(mutex_);
  std::map<uint64_t, InodeRef> files;
  for (const auto& [handle, closing] : by_handle_) {
    if (!closing.has_duplicate && !closing.is_empty) {
      files.emplace(handle, closing.file);
    }
  }
  return files;
}

}  // namespace kvfs::fs
