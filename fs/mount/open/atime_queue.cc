#include "fs/mount/open/atime_queue.h"

#include "fs/model/names.h"

namespace kvfs::fs {

void AtimeQueue::Add(InodeRef ref) {
  if (!is_on_) {
    return;
  }
  const ReadTime when{.wall = WallTime(clock_), .hybrid = client_->Now()};
  std::lock_guard lock(mutex_);
  if (touches_.size() < kMaxTouches || touches_.contains(ref.ino)) {
    touches_[ref.ino] = {.ref = ref, .when = when};
    is_empty_ = false;
  }
}

void AtimeQueue::Drop(Ino ino) {
  if (is_empty_) {
    return;
  }
  std::lock_guard lock(mutex_);
  touches_.erase(ino);
  is_empty_ = touches_.empty();
}

void AtimeQueue::Overlay(Attr* attr) const {
  if (is_empty_) {
    return;
  }
  std::lock_guard lock(mutex_);
  auto it = touches_.find(attr->ino);
  if (it != touches_.end() && RelatimeIsDue(*attr, it->second.when.wall)) {
    attr->atime = it->second.when.wall;
  }
}

std::vector<AtimeQueue::Touch> AtimeQueue::Pending() const {
  std::lock_guard lock(mutex_);
  std::vector<Touch> all;
  all.reserve(touches_.size());
  for (const auto& [ino, touch] : touches_) {
    all.push_back(touch);
  }
  return all;
}

void AtimeQueue::Finish(const std::vector<Touch>& touches) {
  std::lock_guard lock(mutex_);
  for (const Touch& touch : touches) {
    const auto it = touches_.find(touch.ref.ino);
    if (it != touches_.end() && it->second.when.hybrid == touch.when.hybrid) {
      touches_.erase(it);
    }
  }
  is_empty_ = touches_.empty();
}

}  // namespace kvfs::fs
