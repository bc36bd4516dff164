// LateReplies: repeats the invalidations that a reply may have overtaken.
//
// The kernel caches a reply when the calling thread next runs, and does not say when that was. An
// invalidation that arrives before then finds nothing to drop, and the outdated reply would stay
// for a day. Only replies to GETATTR are safe, because the kernel compares versions for them.
//
// Owned by the Vfs; borrows its parts. Thread-safe.
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <set>

#include "fs/model/entry_name.h"
#include "kvcore/env/env.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {

// The longest that a woken thread is assumed to wait for a processor.
inline constexpr int64_t kMaxReplyMicros = 1'000'000;

class LateReplies {
 public:
  struct Parts {
    bool is_on = false;  // off where the kernel's time-outs are short, or nobody else writes
    env::Clock* clock = nullptr;
    env::TaskSet* tasks = nullptr;
    // Invalidates the attributes, and of a directory the listing.
    std::function<void(Ino)> forget_inode{};
    // Invalidates the name if the kernel was told something other than the store has.
    std::function<Task<void>(EntryName)> check_name{};
  };
  explicit LateReplies(Parts parts) : parts_(std::move(parts)) {}

  // Returns the `mark` of a request that is about to read the store.
  uint64_t Mark() const { return change_count_; }
  // Call these two once the kernel's view has recorded a reply, and before it is sent.
  void NoteReply(Ino ino, uint64_t mark);
  void NoteReply(const EntryName& entry, uint64_t mark);
  // Call it after the store has changed an inode or a directory's entries, and before the kernel's
  // view is consulted. Returns whether the caller must Repeat() its invalidations.
  bool NoteChange(Ino ino);

  void Repeat(Ino ino);
  void Repeat(const EntryName& entry);

 private:
  // Inodes that share a slot only cause needless repetitions.
  struct Slot {
    std::atomic<uint64_t> change{0};
    std::atomic<int64_t> reply_micros{INT64_MIN};
  };
  struct Batch {
    std::set<Ino> inodes;
    std::set<EntryName> names;
  };

  Slot& SlotOf(Ino ino) { return slots_[ino % slots_.size()]; }
  bool HasChangedSince(Ino ino, uint64_t mark);
  Batch* OpenBatchLocked();
  void Schedule(std::shared_ptr<Batch> batch, size_t round);
  Task<void> Run(std::shared_ptr<Batch> batch, size_t round);

  const Parts parts_;
  std::atomic<uint64_t> change_count_{0};
  std::array<Slot, 4093> slots_;
  std::mutex mutex_;             // guards the next, and what it points to
  std::shared_ptr<Batch> open_;  // null, or waiting for its first round
};

}  // namespace kvfs::fs
