#include "fs/vfs/core/hidden_files.h"

#include <set>

namespace kvfs::fs {
namespace {

// These bound the delay of one lookup. The stored jobs resolve whatever is left out or fails here.
constexpr size_t kMaxChanged = 8192;
constexpr int64_t kMaxAgeMicros = 60'000'000;

}  // namespace

void HiddenFiles::Note(const std::vector<InodeRef>& changed) {
  const int64_t now = clock_->MonotonicMicros();
  const std::lock_guard lock(mutex_);
  for (const InodeRef ref : changed) {
    if (changed_.size() == kMaxChanged) {
      changed_.pop_front();
    }
    changed_.push_back({ref, now});
  }
}

Task<bool> HiddenFiles::Reveal() {
  if (const std::lock_guard lock(mutex_); changed_.empty() && !is_revealing_) {
    co_return false;
  }
  const auto guard = co_await revealing_.Lock();
  std::deque<Changed> changed;
  {
    const std::lock_guard lock(mutex_);
    changed.swap(changed_);
    is_revealing_ = true;
  }
  const int64_t oldest = clock_->MonotonicMicros() - kMaxAgeMicros;
  std::set<Ino> seen;
  std::vector<InodeRef> hidden;
  for (const Changed& one : changed) {
    if (one.micros >= oldest && seen.insert(one.ref.ino).second) {
      const bool is_hidden = co_await resolver_->IsHidden(one.ref);
      if (is_hidden) {
        hidden.push_back(one.ref);
      }
    }
  }
  if (!hidden.empty()) {
    (void)co_await resolver_->Reveal(hidden);
  }
  const std::lock_guard lock(mutex_);
  is_revealing_ = false;
  co_return true;
}

}  // namespace kvfs::fs
