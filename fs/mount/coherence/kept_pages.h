// KeptPages: of files that others may change too, of which content the kernel still holds pages
// while nobody has them open. An open that finds the same content lets it keep them. Owned by the
// Vfs. Bounded; thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>
#include <unordered_map>

#include "fs/model/types.h"

namespace kvfs::fs {

class KeptPages {
 public:
  // Of more than `max_inodes` all are forgotten.
  explicit KeptPages(size_t max_inodes) : max_inodes_(max_inodes) {}

  // A file was closed; its pages are of the content named by `mark` (FileManager::ContentMark).
  // Nothing: nobody knows.
  void Closed(Ino ino, std::optional<uint64_t> mark) {
    std::lock_guard lock(mutex_);
    if (!mark.has_value()) {
      marks_.erase(ino);
      return;
    }
    if (marks_.size() >= max_inodes_) {
      marks_.clear();
    }
    marks_[ino] = *mark;
  }
  bool Contains(Ino ino) const {
    std::lock_guard lock(mutex_);
    return marks_.contains(ino);
  }
  bool AreOf(Ino ino, std::optional<uint64_t> mark) const {
    std::lock_guard lock(mutex_);
    const auto at = marks_.find(ino);
    return mark.has_value() && at != marks_.end() && at->second == *mark;
  }

 private:
  const size_t max_inodes_;
  mutable std::mutex mutex_;  // guards the next
  std::unordered_map<Ino, uint64_t> marks_;
};

}  // namespace kvfs::fs
