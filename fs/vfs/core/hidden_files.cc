#include "fs/vfs/core/hidden_files.h"

#include <set>

namespace kvfs::fs {
namespace {

// Bounds the delay of one lookup. The stored jobs resolve whatever is left out or fails here.
constexpr size_t kMaxChanged = 8192;

// Returns the last kMaxChanged distinct inodes, oldest first.
std::deque<InodeRef> LatestDistinct(const std::deque<InodeRef>& changed) {
  std::set<Ino> seen;
  std::deque<InodeRef> latest;
  for (auto ref = changed.rbegin(); ref != changed.rend() && latest.size() < kMaxChanged; ++ref) {
    if (seen.insert(ref->ino).second) {
      latest.push_front(*ref);
    }
  }
  return latest;
}

}  // namespace

void HiddenFiles::Note(const std::vector<InodeRef>& changed) {
  const std::lock_guard lock(mutex_);
  for (const InodeRef ref : changed) {
    if (changed_.size() == 2 * kMaxChanged) {
      changed_ = LatestDistinct(changed_);
    }
    changed_.push_back(ref);
  }
}

Task<bool> HiddenFiles::Reveal() {
  if (const std::lock_guard lock(mutex_); changed_.empty() && !is_revealing_) {
    co_return false;
  }
  const auto guard = co_await revealing_.Lock();
  std::deque<InodeRef> changed;
  {
    const std::lock_guard lock(mutex_);
    changed.swap(changed_);
    is_revealing_ = true;
  }
  changed = LatestDistinct(changed);
  std::vector<InodeRef> hidden;
  for (const InodeRef ref : changed) {
    const bool is_hidden = co_await resolver_->IsHidden(ref);
    if (is_hidden) {
      hidden.push_back(ref);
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
