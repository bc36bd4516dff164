// BorderMover: moves names between the shared and the local store, by copying, syncing and
// deleting. A crash leaves a complete source or a complete destination. Borrows its arguments.
// Thread-safe.
#pragma once

#include <mutex>
#include <set>

#include "fs/local/border.h"
#include "fs/local/moved_inodes.h"
#include "kvcore/env/stop_flag.h"

namespace kvfs::fs {

// A Vfs over both stores, with calls in which the caller chooses the side. These reach a shared
// name that a local one hides, and work in directories that are marked as moving.
class SidedVfs : public Vfs {
 public:
  // Is called with the store, and with the directory's number in it.
  using Maker = std::function<Task<FsResult<NodeReply>>(Vfs* store, Ino directory)>;

  // As PeekAttr(), but does not take the mutex of a MovedInodes::OpenFile.
  virtual Task<FsResult<Attr>> PeekStored(Ino ino) = 0;
  virtual Task<FsResult<NodeReply>> LookUpOn(Side side, EntryName entry) = 0;
  virtual Task<FsResult<NodeReply>> MakeOn(Side side, EntryName entry, Maker make) = 0;
  virtual Task<Errno> RemoveOn(Side side, EntryName entry, bool is_directory,
                               PathAttempt attempt = PathAttempt::kRepeated) = 0;
  virtual Task<Errno> RenameOn(Side side, EntryName from, EntryName to, RenameMode mode,
                               PathAttempt attempt = PathAttempt::kRepeated) = 0;
};

class BorderMover {
 public:
  struct Crossing {
    bool is_needed = false;  // false: the other side has no such name
    uint64_t files = 0;      // that change their side
    uint64_t bytes = 0;
    uint64_t kept_files = 0;  // local before and after
  };

  BorderMover(SidedVfs* vfs, Border* border, MovedInodes* moved, env::Env env, KernelRelay* kernel)
      : vfs_(vfs), border_(border), moved_(moved), env_(env), kernel_(kernel) {}

  // Renames to the side `target`. Fails with EXDEV, and changes nothing, if the source is too large
  // or is a directory with an open file.
  Task<Errno> Rename(EntryName from, EntryName to, Side target, RenameMode mode);
  // Moves a name in a shared directory to the side `target`, or completes an interrupted move.
  // EXDEV: it is in use. EEXIST: that side has something else under the name. E2BIG.
  Task<FsResult<Crossing>> Cross(EntryName entry, Side target, bool is_dry_run);
  // Ends the running and later moves with EINTR.
  void Interrupt() { stop_.Set(); }

 private:
  struct Plan;

  Task<Errno> CrossClaimed(Plan* plan, bool is_dry_run);
  Task<Errno> ReadSource(Plan* plan, HeldNode top);
  Task<Errno> Carry(Plan* plan);
  // Returns the top of the copy.
  Task<FsResult<HeldNode>> Copy(const Plan* plan);
  // Only adds a name to `link`, unless that is null.
  Task<FsResult<HeldNode>> CopyNode(HeldNode source, Side side, EntryName place, HeldNode link);
  // Fails with EEXIST unless `copy` has all that the source has.
  Task<Errno> CheckCopy(const Plan* plan, HeldNode copy);
  // Locks later calls out, and checks that nothing has changed since the source was read.
  Task<Errno> Seal(const Plan* plan);
  Task<Errno> RemoveSource(Plan* plan);
  void Unseal(const Plan* plan, bool is_removed);

  SidedVfs* const vfs_;
  Border* const border_;
  MovedInodes* const moved_;
  const env::Env env_;
  KernelRelay* const kernel_;
  env::StopFlag stop_;
  std::mutex mutex_;              // guards the next
  std::set<EntryName> crossing_;  // for which Cross() is running
};

}  // namespace kvfs::fs
