// TreeCopies: clones and snapshots of a mounted filesystem, by path. Both are copies by reference
// (TreeCloner), made while the mount holds its writers back, so that a copy shows one moment.
//
// A snapshot is a copy in /.snapshots that nothing can change; the snapshots and the trash are in
// no copy. What the user keeps in those two directories is. Owned by whoever serves commands,
// borrows the rest; thread-safe; one copy is made at a time.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "fs/model/mount_policy.h"
#include "fs/mount/vfs.h"
#include "fs/files/chunk_reader.h"
#include "fs/files/conflict_content.h"
#include "fs/subtrees/trash.h"
#include "fs/subtrees/tree_cloner.h"
#include "fs/admin/stand_ins.h"
#include "kvcore/env/async_mutex.h"

namespace kvfs::fs {

struct SnapshotInfo {
  Bytes name;
  TimeSpec taken;
  std::string of;        // where the directory is now; empty: nowhere
  bool is_whole = true;  // false: being made, or left by a crash
};

struct CopyOutcome {
  uint64_t directories = 0;
  uint64_t files = 0;
  uint64_t bytes = 0;
  double part = 0;  // of the tree, while it is being copied
  // Other mounts have changed the tree meanwhile: each file is one of its versions, but the copy
  // does not show one moment.
  bool is_torn = false;
};

class TreeCopies {
 public:
  // `client` and the options are those that the Vfs was made with.
  TreeCopies(client::Client* client, env::Env env, Vfs* vfs, const VfsOptions& options);

  // ENOENT, EEXIST, EINVAL (into itself), EINTR (cancelled), EROFS (into a snapshot).
  Task<FsResult<CopyOutcome>> Clone(Bytes from, Bytes to);
  Task<FsResult<CopyOutcome>> TakeSnapshot(Bytes of, Bytes name);
  // Oldest first.
  Task<FsResult<std::vector<SnapshotInfo>>> ListSnapshots();
  Task<Errno> RemoveSnapshot(Bytes name);

  // A moment of history that serves as a snapshot, at no cost to other machines.
  struct Moment {
    int64_t tag = 0;            // 0 if this machine takes no moments
    std::vector<Ino> left_out;  // the directories that a snapshot would omit
    StandIns stand_ins;
  };
  Task<FsResult<Moment>> TakeMoment(Bytes of);

  // Of the copy that is being made; all zero: of none.
  CopyOutcome Progress();
  void Cancel();

 private:
  // The trees in which another mount's change tears a copy. The first one is the source.
  struct Watched {
    std::vector<InodeRef> tops;
    std::vector<Ino> left_out;
  };

  Task<Errno> LeaveOut(InodeRef source, std::vector<Ino>* left_out, Watched* watched);
  Task<FsResult<CopyOutcome>> Copy(InodeRef source, InodeRef directory, Bytes name,
                                   bool is_snapshot);
  Task<Errno> CopyMoment(CloneOptions options, const Watched* watched, InodeRef directory,
                         const Bytes* name, CloneProgress* progress, bool* is_torn);
  // ENOENT if there is none and it is not to be made.
  Task<FsResult<InodeRef>> SnapshotsDirectory(bool make);

  client::Client* const client_;
  const env::Env env_;
  Vfs* const vfs_;
  const MountPolicy policy_;
  ChunkReader chunks_;
  ConflictContent contents_;
  Namespace names_;
  env::AsyncMutex copying_;
  std::mutex mutex_;  // guards the next
  std::shared_ptr<CloneProgress> progress_;
};

}  // namespace kvfs::fs
