// What one version of a file adds to another. Parts of planners; pure.
#pragma once

#include "fs/resolver/snapshot.h"

namespace kvfs::fs::resolver {

// Returns false also if one of the two cannot be read.
Planned<bool> HaveSameBytes(const Snapshot& snapshot, const FileBytes& a, const FileBytes& b);
// The same, but two databases must also have the same WAL or journal.
Planned<bool> AreEqual(const Snapshot& snapshot, const FileBytes& a, const FileBytes& b);

// Whether `version` holds no work that `other` lacks: it is empty, was saved without changes, or is
// a git index that was only refreshed.
Planned<bool> AddsNothing(const Snapshot& snapshot, const FileBytes& version,
                          const FileBytes& other);

// Appends to `file` the lines that only `other` has, and stores their chunks. Returns false, and
// changes nothing, unless both versions have only had whole lines appended.
Planned<bool> JoinLines(const Snapshot& snapshot, const FileBytes& other, FileBytes* file);

// Whether one of two versions looks like the other while it is still being written.
Planned<bool> MayBecomeEqual(const Snapshot& snapshot, const FileBytes& a, const FileBytes& b);
// Whether a job is to ask that. A quorum mount reads no chunk to decide: a program may be waiting,
// and after a broken merge the other side's chunks are out of reach.
Planned<bool> NeedsCompareJob(const Snapshot& snapshot, const FileBytes& a, const FileBytes& b);

struct Ancestor {
  FileBytes bytes;
  bool is_latest = false;  // the versions parted at this revision, not at a later one
};
// Returns the latest content that was kept of those from which all the versions descend.
Planned<std::optional<Ancestor>> FindAncestor(const Snapshot& snapshot,
                                              const std::vector<pb::Inode>& versions);

// Whether `version` was last touched by a read, and `other` holds a later change.
inline bool IsReadBeforeChange(const pb::Inode& version, const pb::Inode& other) {
  return version.atime().set_at() > version.ctime().set_at() &&
         other.ctime().set_at() > version.ctime().set_at();
}

}  // namespace kvfs::fs::resolver
