// EventQueue: the events that wait to be raised, coalesced and bounded. Pure, and not thread-safe.
#pragma once

#include <deque>
#include <list>
#include <map>
#include <optional>
#include <set>
#include "fs/mount/events/file_event.h"

namespace kvfs::fs {

class EventQueue {
 public:
  static constexpr size_t kMaxEvents = 16'384;  // as in an inotify queue

  // Returns false if the queue is full. The event's directories then get one event each.
  bool Push(FileEvent event);
  std::optional<FileEvent> Pop();

 private:
  // These go first. The path of any other event would move the directory in the kernel unannounced.
  std::deque<FileEvent> directory_moves_;
  std::list<FileEvent> events_;
  std::map<std::pair<Ino, FileEvent::Kind>, std::list<FileEvent>::iterator> of_inodes_;
  std::set<Ino> overflowed_;
};

}  // namespace kvfs::fs
