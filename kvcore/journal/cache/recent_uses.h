// RecentUses: which files were used lately, and on which chunks buffered writes build. Thread-safe.
#pragma once

#include <deque>
#include <mutex>

#include "kvcore/journal/log/frontier.h"
#include "kvcore/model/types.h"

namespace kvfs::journal {

class RecentUses {
 public:
  void Touch(uint64_t ino, int64_t millis);
  // Returns 0 for a file that is not among the latest several thousand.
  int64_t LastUseOf(uint64_t ino) const;
  Counts times() const;

  void Hold(const replication::ChunkId& id);
  bool IsHeld(const replication::ChunkId& id) const;

 private:
  mutable std::mutex mutex_;               // guards the rest
  Counts times_;                           // by inode
  std::deque<replication::ChunkId> held_;  // the latest first
};

}  // namespace kvfs::journal
