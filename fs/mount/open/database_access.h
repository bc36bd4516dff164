// DatabaseAccess: gives a database whose processes share memory to one mount at a time. These are
// SQLite in WAL mode (locks/sqlite_locks.h) and LMDB (locks/lmdb_locks.h).
//
// Owned by the Vfs; borrows its parts. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <optional>
#include <string>

#include "fs/mount/coherence/inode_table.h"
#include "fs/mount/coherence/kernel_view.h"
#include "fs/mount/open/handle_table.h"
#include "fs/mount/open/lock_fence.h"
#include "fs/mount/open/open_set.h"

namespace kvfs::fs {

class DatabaseAccess {
 public:
  struct Parts {
    LockManager* locks = nullptr;  // null where the kernel keeps the locks
    LockFence* fence = nullptr;
    FileManager* files = nullptr;
    HandleTable* handles = nullptr;
    InodeTable* inodes = nullptr;
    OpenSet* open_set = nullptr;
    KernelView* kernel = nullptr;
    std::function<void(const std::string&)> warn;  // may be empty
  };
  explicit DatabaseAccess(Parts parts) : parts_(std::move(parts)) {}

  // Puts a file that was just opened under the locks of the database that it belongs to, if any.
  void NoteCompanion(Ino ino, uint64_t handle);

  // Takes a lock for which sqlite_locks::BeginsAccess holds. Errors as in LockManager::Set.
  Task<Errno> LockSqlite(InodeRef database, FileLock wanted);
  // Whether the write to a WAL that ends at `end` has completed a transaction.
  Task<FsResult<bool>> EndsTransaction(InodeRef wal, uint64_t end);

  // Returns the entry of the data file if `wanted` is the lock with which LMDB opens a database.
  std::optional<EntryName> LmdbDataOf(Ino ino, const FileLock& wanted);
  // Takes that lock. Errors as in LockManager::Set, but EAGAIN also with `wait`.
  Task<Errno> LockLmdb(OpenFile* file, Bytes data_name, FileLock wanted,
                       std::shared_ptr<LockWait> wait);
  // Follows that lock. Puts a data file that is open already under the locks of its lock file.
  Task<Errno> WatchLmdbData(Ino lock_file, EntryName entry);

 private:
  Task<FsResult<bool>> MayUseWal(InodeRef database);
  void NoteLmdbData(const EntryName& entry, InodeRef ref);

  const Parts parts_;
  std::atomic<Ino> last_refused_lmdb_{0};  // programs retry; one line in the log is enough
};

}  // namespace kvfs::fs
