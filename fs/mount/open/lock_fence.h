// LockFence: keeps the writes of an expired lock's holder apart from those of the next holder.
//
// To *fence* a file is to make its open handles stale, discard its buffered writes and cached
// pages, and give up its locks. That happens when another mount has revoked the locks, or has
// written in spite of them (JudgeForeignWrite). All handles go together, because they share the
// write buffer and the kernel's pages. A SQLite database is fenced with its companions, and
// LMDB's lock file with its data file, which counts as its companion here.
//
// Owned by the Vfs. Thread-safe. Lock order: FileState::mutex, mutex_, LockManager's mutex.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "fs/files/file_manager.h"
#include "fs/files/write_fence.h"
#include "fs/locks/lock_manager.h"
#include "fs/locks/sqlite_locks.h"
#include "fs/model/program_names.h"
#include "fs/mount/open/handle_table.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {

class LockFence final : public WriteFence {
 public:
  // The pointers are borrowed.
  struct Parts {
    LockManager* locks = nullptr;  // null if the kernel handles locks; no file is watched then
    FileManager* files = nullptr;
    HandleTable* handles = nullptr;
    client::Client* client = nullptr;
    env::Scheduler* scheduler = nullptr;
    std::function<Task<void>(Ino)> drop_pages;
    std::function<void(const std::string&)> warn;  // may be empty
  };
  explicit LockFence(Parts parts);

  // Starts to watch a file on which a lock has been granted.
  void Watch(InodeRef ref);
  // Extends the watch of a database to a file beside it. Returns false if it is not in use.
  bool AddCompanion(Ino database, FileRole kind, InodeRef companion);
  // Commits the buffered writes of a database's companions. Precedes an unlock.
  Task<void> PublishCompanions(Ino database);
  // Reports a failed commit. The file stays watched until its buffered writes are committed.
  void NoteUnpublished(Ino ino);
  // Stops watching the file, or all files, that have neither locks nor such writes.
  void Prune(Ino ino);
  void PruneAll();

  // Fences a watched file. Its handles are stale on return; the rest follows in the background.
  void Fence(Ino ino);
  // Waits until that is done, so that a new handle inherits nothing.
  Task<void> AwaitFenced(Ino ino);
  bool HasStaleHandles(Ino ino);
  // Returns ESTALE if the handle is stale. Renews an overdue lease first, which may fail.
  Task<Errno> Check(const OpenFile* file);

  Task<Errno> Admit(Ino ino) override;
  void NoteReload(const FileState& state, const pb::Inode& next) override;

  Task<void> Stop() { return tasks_.Drain(); }

 private:
  struct Watched {
    std::vector<InodeRef> Members() const;

    InodeRef ref;
    std::map<FileRole, InodeRef> companions;
    bool has_undecided_write = false;  // ForeignWrite::kUndecided
    bool has_unpublished = false;
    bool is_fencing = false;  // then only Discard changes or removes this entry
  };
  using Handles = std::vector<std::shared_ptr<OpenFile>>;

  // Finds the entry of a locked file or a companion.
  std::optional<Watched> Find(Ino ino);
  Task<void> Discard(Watched watched, Handles handles);
  // REQUIRES for these three: mutex_ held.
  Watched* FindLocked(Ino ino);
  void FenceLocked(Watched* watched);
  void EraseLocked(Ino ino);

  const Parts parts_;
  std::mutex mutex_;  // guards the maps
  std::map<Ino, Watched> watched_;
  std::map<Ino, Ino> databases_;  // for each companion in watched_, the key of its entry
  std::multimap<Ino, std::weak_ptr<OpenFile>> stale_;
  env::TaskSet tasks_;
};

}  // namespace kvfs::fs
