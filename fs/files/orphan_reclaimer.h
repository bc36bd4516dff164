// OrphanReclaimer: frees the content and the items of *orphans*, inodes without links
// (doc/design/filesystem.md). Borrows its parts. Thread-safe.
#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <vector>
#include "fs/files/conflict_content.h"
#include "fs/files/content_planner.h"
#include "fs/files/file_table.h"
#include "fs/files/publisher.h"
#include "fs/model/mount_policy.h"

namespace kvfs::fs {

class OrphanReclaimer {
 public:
  struct Parts {
    client::Client* client = nullptr;
    env::Clock* clock = nullptr;
    FileTable* files = nullptr;
    ContentPlanner* planner = nullptr;
    Publisher* publisher = nullptr;
    ConflictContent* contents = nullptr;
    std::function<void(FileState*)> discard_writes;
    MountPolicy policy{};
  };

  explicit OrphanReclaimer(Parts parts) : parts_(std::move(parts)), client_(parts_.client) {}

  // Returns true if it has deleted the inode and its job. Fails with EBUSY if the file is open.
  Task<FsResult<bool>> TryReclaim(InodeRef ref);
  // The same for a job, which it also erases if that has outlived its orphan. Returns false if the
  // job must wait.
  Task<FsResult<bool>> RunJob(InodeRef ref, client::WorkKey job);
  // Drops the orphan's chunks through the journal, and keeps its inode. Each machine frees them
  // when that is safe for it. Only for local-first mounts.
  Task<Errno> ReleaseChunks(InodeRef ref, client::WorkKey job);
  void ForgetReleased();

 private:
  bool IsReleased(Ino ino, int64_t due_millis);
  Task<FsResult<bool>> DeleteOrphan(FileState* state);
  Task<FsResult<bool>> EraseItems(LoadedInode inode, std::vector<client::ChunkDrop> drops,
                                  std::vector<client::Write> blocks);
  Task<Errno> EraseWork(InodeRef ref, client::WorkKey key);

  const Parts parts_;
  client::Client* const client_;
  std::mutex mutex_;
  std::map<Ino, int64_t> released_;  // with the due time of the job; guarded by mutex_
};

}  // namespace kvfs::fs
