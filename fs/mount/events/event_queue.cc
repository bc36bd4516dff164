#include "fs/mount/events/event_queue.h"

#include <utility>

namespace kvfs::fs {

bool EventQueue::Push(FileEvent event) {
  using Kind = FileEvent::Kind;
  const std::pair key(event.inode.ino, event.kind);
  if (of_inodes_.contains(key)) {
    return true;
  }
  if (events_.size() + directory_moves_.size() >= kMaxEvents) {
    overflowed_.insert(event.entry.parent != 0 ? event.entry.parent : event.inode.home);
    if (event.kind == Kind::kMove) {
      overflowed_.insert(event.to.parent);
    }
    return false;
  }
  if (event.kind == Kind::kMove && event.is_directory) {
    directory_moves_.push_back(std::move(event));
    return true;
  }
  const auto added = events_.insert(events_.end(), std::move(event));
  for (const Kind kind : {Kind::kWrite, Kind::kAttributes}) {
    if (added->kind == kind) {
      of_inodes_[key] = added;
    } else if (const auto earlier = of_inodes_.find({key.first, kind});
               earlier != of_inodes_.end() && added->kind == Kind::kMove) {
      events_.splice(events_.end(), events_, earlier->second);  // it will be raised at the new name
    }
  }
  return true;
}

std::optional<FileEvent> EventQueue::Pop() {
  std::optional<FileEvent> next;
  if (!directory_moves_.empty()) {
    next = std::move(directory_moves_.front());
    directory_moves_.pop_front();
  } else if (!events_.empty()) {
    next = std::move(events_.front());
    events_.pop_front();
    of_inodes_.erase({next->inode.ino, next->kind});
  } else if (!overflowed_.empty()) {
    next = DirectoryEvent(overflowed_.extract(overflowed_.begin()).value());
  }
  return next;
}

}  // namespace kvfs::fs
