// OrphanHolder: keeps other mounts from reclaiming deleted files that are open here, and finds
// those for which it has failed (doc/design/filesystem.md). Owned by the FileManager; borrows its
// parts. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <utility>
#include <vector>

#include "fs/files/file_table.h"
#include "fs/files/publisher.h"
#include "fs/model/mount_policy.h"

namespace kvfs::fs {

class OrphanHolder {
 public:
  struct Parts {
    client::Client* client = nullptr;
    env::Clock* clock = nullptr;
    FileTable* files = nullptr;
    Publisher* publisher = nullptr;
    std::function<bool(Ino)> is_open;
    MountPolicy policy{};
  };
  explicit OrphanHolder(Parts parts) : parts_(std::move(parts)) {}

  // See FileManager::HoldOrphans.
  Task<Errno> HoldOrphans(int64_t grace_micros);
  // Does so for one file at once. The deletion of a machine that was offline is due as it arrives.
  Task<void> HoldNow(InodeRef ref);
  // Makes writes to an open file fail from now on if its record is certainly gone.
  Task<void> CheckReclaimed(InodeRef ref);

 private:
  // The files have one birth directory.
  Task<Errno> HoldOrphansAmong(std::vector<InodeRef> open, int64_t grace_millis);

  const Parts parts_;
  std::atomic<int64_t> grace_micros_{0};  // of the last HoldOrphans(); 0 if this mount holds none
  std::mutex held_mutex_;                 // guards held_long_
  std::map<Ino, InodeRef> held_long_;     // for more than one grace period
};

}  // namespace kvfs::fs
