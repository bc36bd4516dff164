// ClosingHolds: the held files whose writer has closed a descriptor, which may have been its last.
//
// Only RELEASE ends a hold, but the kernel sends that after close(2) has returned. The next
// change therefore waits briefly, so that `cp new f && touch done` keeps its order on the other
// machines. Owned by the Vfs. Thread-safe; costs next to nothing while no file is closing.
#pragma once

#include <atomic>
#include <map>
#include <mutex>

#include "fs/model/types.h"
#include "kvcore/env/env.h"
#include "kvcore/env/signal.h"

namespace kvfs::fs {

class ClosingHolds {
 public:
  explicit ClosingHolds(env::Env env) : clock_(env.clock), changed_(env.clock, env.scheduler) {}

  // A shell closes a duplicate of each file that it opens, so little follows from an empty one.
  void NoteFlush(uint64_t handle, InodeRef file, bool is_empty);
  // Notes that the handle is still in use, so its FLUSH was that of a duplicate.
  void NoteUse(uint64_t handle);
  // Precedes the commit that ends the hold.
  void BeginRelease(uint64_t handle);
  void NoteFinished(uint64_t handle);

  // Waits for the releases that are likely to follow, except those of the file that is to change.
  // The caller must hold no file's lock.
  Task<void> Await(Ino changing = 0);
  // Returns the handles that are not known to have another descriptor, with their files.
  std::map<uint64_t, InodeRef> LikelyClosed() const;

 private:
  struct Closing {
    InodeRef file{};
    uint64_t flush = 0;        // the number of its latest
    int64_t until_micros = 0;  // for which changes wait
    bool is_empty = false;
    bool has_duplicate = false;
  };

  // Returns 0 if no flush up to that one is to be waited for.
  int64_t TimeLeft(uint64_t last_flush, Ino changing) const;

  env::Clock* const clock_;
  env::Signal changed_;
  std::atomic<bool> any_{false};
  std::atomic<uint64_t> flushes_{0};
  mutable std::mutex mutex_;  // guards the next
  std::map<uint64_t, Closing> by_handle_;
};

}  // namespace kvfs::fs
