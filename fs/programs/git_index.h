// GitIndex: keeps `git status` on one machine from disturbing the work on another.
//
// git writes `index.lock` and renames it to `index`, also when it only refreshes cached attributes.
// An index with the same entries is marked as such, so that it loses any conflict. A local-first
// mount cannot create a name exclusively, so it stores the lock under a name of its own.
//
// Owned by the Vfs; borrows its arguments. Thread-safe.
#pragma once

#include <map>
#include <mutex>
#include "fs/files/file_manager.h"
#include "fs/model/mount_policy.h"
#include "fs/names/namespace.h"
#include "fs/programs/git_checkouts.h"

namespace kvfs::fs {

class GitIndex {
 public:
  GitIndex(MountPolicy policy, client::Client* client, Namespace* names, FileManager* files,
           const GitCheckouts* checkouts);

  // These two translate between the names that programs use and those in the store.
  Task<Bytes> StoredName(InodeRef dir, Bytes name);
  ByteView ShownName(ByteView stored) const;

  // Precedes the creation of a file, and returns its stored name.
  Task<FsResult<Bytes>> PrepareCreate(InodeRef dir, Bytes name, bool is_exclusive);

  // Whether a rename within `dir` is one for Replace().
  Task<bool> IsUpdate(InodeRef dir, Bytes from, Bytes to);
  // Renames the lock to the index. Fails with EBUSY if another machine has staged something since
  // the lock was created.
  Task<FsResult<RenameOutcome>> Replace(InodeRef dir, Bytes stored_lock);

 private:
  struct Index {
    LoadedInode inode{};    // number 0 if there is no such file
    Bytes digest{};         // empty if it is not an index
    bool is_split = false;  // known only if the digest was computed from the content
  };

  Task<bool> IsRepository(InodeRef dir);
  // Returns "" for a file that cannot be read: git must be able to replace such an index.
  Task<Bytes> ReadWhole(InodeRef ref, uint32_t mode, uint64_t size);
  Task<Index> Digest(InodeRef dir, LoadedInode inode);
  Task<FsResult<Index>> Load(InodeRef dir, Bytes name, Freshness freshness);
  Task<FsResult<RenameOutcome>> TryReplace(InodeRef dir, Bytes stored_lock, Freshness freshness);

  const MountPolicy policy_;
  client::Client* const client_;
  Namespace* const names_;
  FileManager* const files_;
  const GitCheckouts* const checkouts_;
  const Bytes own_lock_;                 // empty unless the mount is local-first
  std::mutex mutex_;                     // guards the next
  std::map<Ino, Bytes> locked_digests_;  // by directory: of the index when the lock was created
};

}  // namespace kvfs::fs
