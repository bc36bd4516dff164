// FileState: what the daemon knows of one regular file that is open, dirty or being
// worked on: its record, its content, what is written and not published.
//
// Owned by the FileTable, kept alive by Pins. Lock order: notifying, ops, publishing, mutex.
//   notifying   one update of the kernel's caches at a time
//   ops         one change at a time: write, truncate, fallocate, copy, reclaim
//   publishing  one commit at a time; who holds it may change `inode` and `content`
//   mutex       guards the fields; never held over a wait
// A read takes only `mutex`: it copies what is buffered, keeps a Snapshot of the rest, and
// starts again if the content moved under it where that matters.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <optional>

#include "fs/content/content.h"
#include "fs/content/overlay.h"
#include "fs/model/attributes.h"
#include "fs/model/conflict.h"
#include "fs/model/inode_store.h"
#include "fs/model/lineage.h"
#include "fs/model/writers.h"
#include "fs/files/file_manager.h"
#include "fs/files/write_buffer.h"
#include "kvcore/env/async_mutex.h"

namespace kvfs::fs {

struct FileState;

// A version that has lost a conflict while it was open (lost_version.h). Guarded as its FileState.
struct LostVersion {
  LostContent content;
  bool takes_writes = true;
  bool has_dropped_writes = false;
  std::shared_ptr<FileState> copy;  // once it is known
};

// Writes that are published together, in one commit. The newest one takes writes until it is
// sealed: when it is large enough, or when it is being published.
struct Generation {
  explicit Generation(uint32_t chunk_bytes) : buffer(chunk_bytes) {}

  WriteBuffer buffer;
  TimeSpec mtime;                          // of the last write
  std::vector<HeldAttributes> attributes;  // changed after it; then it is sealed
  int64_t since_micros = 0;
  int64_t written_micros = 0;  // of the last write
  uint64_t number = 0;
  Step step;  // of all its writes
  bool sealed = false;
  bool may_hold = false;  // as in WriteSource
  bool is_last = false;   // its writer has closed the file since
  int64_t charged_bytes = 0;  // its share of FileTable::dirty_bytes
  int64_t rewritten_bytes = 0;  // and of FileTable::rewritten_bytes

  // Only where the store is shared (appends.h). Bytes from this offset on were appended.
  std::optional<uint64_t> appended_from;
  // The revision of a commit of these appends that failed but may have taken effect.
  std::optional<Revision> unconfirmed;
  // The handle whose last append may be only the first part of a write(2), or 0, and its time.
  FileHandle unfinished_by = 0;
  int64_t unfinished_since_micros = 0;

  std::shared_ptr<LostVersion> lost;  // the writes are for this version, not for the file
};

// One published version of the content.
struct Snapshot {
  InodeRef ref;
  std::shared_ptr<const Content> content;
  std::shared_ptr<const Bytes> inline_bytes;  // the content while it is inline, else its patch
  uint64_t sequence = 0;
};

struct FileState {
  FileState(InodeRef file, env::Scheduler* scheduler)
      : ref(file), notifying(scheduler), ops(scheduler), publishing(scheduler) {}

  // REQUIRES: mutex held.
  Snapshot TakeSnapshot() const { return {ref, content, inline_bytes, sequence}; }
  uint64_t EffectiveSize() const {
    return dirty.empty() ? content->size : std::max(content->size, dirty_end);
  }
  void SetError(Errno error) {
    last_error = error;
    ++error_sequence;
  }

  // REQUIRES: mutex held. Whoever opens it now goes on from what it is.
  void ForgetWriting() {
    written_here = false;
    own_twin.reset();
    may_be_lost = false;
  }
  // REQUIRES: mutex held. Returns null if the handle has the file's present version.
  std::shared_ptr<LostVersion> LostBy(FileHandle handle) const {
    const auto found = lost_handles.find(handle);
    return found == lost_handles.end() ? nullptr : found->second;
  }

  const InodeRef ref;
  env::AsyncMutex notifying;
  env::AsyncMutex ops;
  env::AsyncMutex publishing;

  mutable std::mutex mutex;
  // What the other machines are told of its writers. Changing it also requires `publishing`.
  writers::Stage stage = writers::Stage::kClosed;
  bool loaded = false;  // then `inode` and `content` are set
  bool gone = false;    // the inode has been reclaimed
  bool is_reclaimed = false;  // by another mount; a merge can still bring it back
  LoadedInode inode;
  std::shared_ptr<const Content> content;
  std::shared_ptr<const Bytes> inline_bytes;
  uint64_t sequence = 0;  // counts the changes of `content` and of overlay blocks
  OverlayIndex overlay;
  // Counts the changes by others, and up to which of them the kernel holds no pages from before.
  uint64_t foreign_changes = 0;
  uint64_t pages_since = 0;

  // The content was published here while `handles` had it open.
  bool written_here = false;
  // What was published here, while an equal version of another machine shows in its place.
  std::optional<pb::Inode> own_twin;
  bool may_be_lost = false;  // what was published last, with the power of other machines
  bool is_ahead = false;  // of the home that answered last, whose older version was not taken
  std::map<FileHandle, std::shared_ptr<LostVersion>> lost_handles;
  uint64_t losses = 0;  // counts the versions that have lost

  std::deque<std::shared_ptr<Generation>> dirty;  // oldest first
  uint64_t dirty_end = 0;                         // just after the last byte that is for the file
  uint64_t next_generation = 1;
  TimeSpec last_write;
  bool background_publish = false;  // one is posted or runs

  // errseq: how many errors of write-back there were, and how many each handle was told of.
  uint64_t error_sequence = 0;
  Errno last_error;
  std::map<FileHandle, uint64_t> handles;

  // By handle: until when a reader keeps the content that it has opened, although another mount
  // replaces it.
  std::map<FileHandle, int64_t> readers;

  // Reading in order, for read-ahead.
  uint64_t next_read = 0;
  uint32_t reads_in_order = 0;
  uint64_t fetched_up_to = 0;  // chunk
};

}  // namespace kvfs::fs
