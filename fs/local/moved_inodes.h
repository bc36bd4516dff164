// MovedInodes: the inodes that the kernel still knows after BorderMover has replaced them by
// copies. Borrows its arguments. Thread-safe.
#pragma once

#include <atomic>
#include <map>
#include <mutex>

#include "fs/local/kernel_relay.h"
#include "fs/local/vfs_tree.h"
#include "kvcore/env/async_mutex.h"

namespace kvfs::fs {

class MovedInodes {
 public:
  // A file that is moved while it is open. Until its last close the kernel is shown the original's
  // number, so that all programs share one page cache and one set of locks.
  struct OpenFile {
    explicit OpenFile(env::Scheduler* scheduler) : mutex(scheduler) {}

    env::AsyncMutex mutex;  // held during each call on the file; guards the rest
    HeldNode original;
    HeldNode copy;        // null before and after the time in which the calls go to it
    uint64_t handle = 0;  // of the copy; it stands for all handles of the original
  };

  MovedInodes(Vfs* vfs, env::Env env, KernelRelay* kernel)
      : vfs_(vfs), env_(env), kernel_(kernel) {}

  // Whether the inode was just replaced by its copy. The kernel still has it under the new name,
  // and looks that up again when it is answered ESTALE. True implies NoteRetry().
  bool IsReplaced(Ino ino);
  // The mark lasts until the next of these calls.
  void MarkMoving(Ino ino) { Mark(ino, INT64_MAX); }
  // Also makes the kernel ask for the attributes.
  void EndMove(Ino ino, bool is_replaced);

  // Returns null if the file has been added before.
  std::shared_ptr<OpenFile> AddOpen(HeldNode original);
  std::shared_ptr<OpenFile> FindOpen(Ino original) const;
  // Returns the number under which the kernel knows this copy of an open file, or 0.
  Ino OriginalOf(Ino copy) const;
  bool has_open() const { return has_open_; }
  // Requires the file's mutex.
  void Forward(OpenFile* file, HeldNode copy, uint64_t handle);
  // Precedes a lookup that the kernel repeats after ESTALE. A second ESTALE would reach the
  // program, so EndIfUnused() leaves time for the open that follows.
  void NoteRetry();
  // Forgets the file, unless it has a copy and is still open. Takes the file's mutex.
  // `awaits_retries` can be false while the kernel has not been shown the new name.
  Task<Errno> EndIfUnused(OpenFile* file, bool awaits_retries);
  // Precedes the stop of the stores.
  void Clear();

 private:
  void Mark(Ino ino, int64_t until_micros);
  // Returns false, and changes nothing, while a retry is awaited. Requires the file's mutex.
  bool TryErase(const OpenFile& file, int64_t deadline_micros);

  Vfs* const vfs_;
  const env::Env env_;
  KernelRelay* const kernel_;
  std::atomic<bool> has_replaced_{false};
  std::atomic<bool> has_open_{false};
  mutable std::mutex mutex_;         // guards the rest
  std::map<Ino, int64_t> replaced_;  // until when
  int64_t next_tidy_micros_ = 0;
  int64_t retry_ends_micros_ = 0;
  std::map<Ino, std::shared_ptr<OpenFile>> open_;  // by original
  std::map<Ino, Ino> originals_;                   // by copy
};

}  // namespace kvfs::fs
