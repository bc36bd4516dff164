// LocalLocks: the locks on machine-local files. The kernel leaves all locks of a mount to its
// daemon, or none. The calls are those of Vfs. Thread-safe.
#pragma once

#include <map>
#include <mutex>

#include "fs/mount/vfs.h"

namespace kvfs::fs {

class LocalLocks {
 public:
  explicit LocalLocks(env::Scheduler* scheduler) : scheduler_(scheduler) {}

  std::optional<FileLock> Test(Ino ino, const LockRequest& request);
  Task<Errno> Set(Ino ino, uint64_t handle, LockRequest request, std::shared_ptr<LockWait> wait);
  void Clear(Ino ino, const LockRequest& request);
  // Ends the locks of the owners that have last locked through the handle.
  void Release(Ino ino, uint64_t handle);
  void EndWaits();

 private:
  struct File {
    LockList locks;
    std::map<LockOwner, uint64_t> handles;
    std::vector<env::Completion<bool>> waiters;
  };

  // Wakes the file's waiters, and forgets what holds no lock. Requires mutex_.
  void NoteChange(Ino ino);

  env::Scheduler* const scheduler_;
  std::mutex mutex_;  // guards the rest
  std::map<Ino, File> files_;
  bool has_ended_ = false;
};

}  // namespace kvfs::fs
