// KernelAttributes: digests of the attributes that the kernel was given for each regular file.
//
// The reply to OPEN carries no attributes, so a mount of a cluster must invalidate the kernel's
// copy if another mount has changed the file. The digests let it skip that for unchanged files.
// Owned by the Vfs. Thread-safe.
#pragma once

#include <cstdint>
#include <mutex>
#include <unordered_map>

#include "fs/model/types.h"

namespace kvfs::fs {

class KernelAttributes {
 public:
  // Records attributes that are being sent to the kernel.
  void Sent(const Attr& attr);
  // Records that the kernel has raised its size of the file to at least `size`, as after a write.
  void Extended(Ino ino, uint64_t size);
  void Forget(Ino ino);

  // Returns a size that the kernel's does not exceed, or 0 if none is recorded.
  uint64_t MaxSize(Ino ino) const;
  // Records that the kernel may have this size, if the inode is recorded.
  void RaiseMaxSize(Ino ino, uint64_t size);
  // Records that the kernel is known to have dropped any larger size.
  void SetMaxSize(Ino ino, uint64_t size);

  // Records that the kernel itself has changed the attributes, so that it cannot miss the result.
  void Changed(const Attr& attr);

  // Returns true if the kernel may have checked permissions against another mode, owner or group.
  // The caller must then make the kernel check again.
  bool TakeOtherAccess(const Attr& current);

  struct Staleness {
    bool may_differ = true;  // in anything but the access time
    bool may_be_shorter = true;
  };
  // Compares what the kernel may hold with `current`. Later calls assume that the caller has
  // corrected the difference.
  Staleness TakeStaleness(const Attr& current);

 private:
  struct Digests {
    uint64_t access = 0;
    // Lags behind `access` until an open has been checked again. The kernel discards a reply that
    // overlaps an invalidation, and then checks permissions against what it had before.
    uint64_t checked_access = 0;
    uint64_t all = 0;
    uint64_t min_size = 0;  // the kernel's size is at least this
    uint64_t max_size = 0;  // and at most this; a reply cannot lower it, as it may be discarded
    // Different attributes were sent since the last invalidation. The kernel discards a reply that
    // overlaps another update, so it may hold any of them.
    bool is_ambiguous = false;
  };

  mutable std::mutex mutex_;  // guards sent_
  std::unordered_map<Ino, Digests> sent_;
};

}  // namespace kvfs::fs
