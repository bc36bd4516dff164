// LinkableFiles: the files of this mount that O_TMPFILE made and that may still get a name.
//
// Owned by the Vfs. Thread-safe.
#pragma once

#include <map>
#include <mutex>
#include <vector>

#include "fs/model/types.h"

namespace kvfs::fs {

class LinkableFiles {
 public:
  void Add(InodeRef ref) {
    const std::lock_guard lock(mutex_);
    files_.emplace(ref.ino, ref);
  }

  void Remove(Ino ino) {
    const std::lock_guard lock(mutex_);
    files_.erase(ino);
  }

  bool Contains(Ino ino) const {
    const std::lock_guard lock(mutex_);
    return files_.contains(ino);
  }

  std::vector<InodeRef> All() const {
    const std::lock_guard lock(mutex_);
    std::vector<InodeRef> all;
    all.reserve(files_.size());
    for (const auto& [ino, ref] : files_) {
      all.push_back(ref);
    }
    return all;
  }

 private:
  mutable std::mutex mutex_;  // guards files_
  std::map<Ino, InodeRef> files_;
};

}  // namespace kvfs::fs
