// Invalidator: makes the kernel drop what other mounts have changed (doc/design/coherence.md).
//
// Owned by the Vfs; borrows its parts. Thread-safe.
#pragma once

#include <set>

#include "fs/mount/coherence/directory_moves.h"
#include "fs/mount/coherence/foreign_changes.h"
#include "fs/mount/coherence/kernel_view.h"
#include "fs/mount/coherence/late_replies.h"
#include "fs/programs/git_index.h"

namespace kvfs::fs {

class Invalidator {
 public:
  struct Parts {
    // The kernel may keep absent names and listings, and no short time-out repairs an omission.
    // The kernel's view then records all names.
    bool keeps_until_told = false;
    KernelView* kernel = nullptr;
    LateReplies* late_replies = nullptr;
    DirectoryMoves* moves = nullptr;
    InodeTable* inodes = nullptr;
    FileManager* files = nullptr;
    GitIndex* git = nullptr;
  };
  explicit Invalidator(const Parts& parts) : parts_(parts) {}

  // These two invalidate what the changes name. `echoed` is as FileEvents::Note() returns it.
  void InvalidateNames(const ForeignChanges& changes, const std::set<EntryName>& echoed);
  void InvalidateInodes(const ForeignChanges& changes);
  // For changes that name only a directory, or nothing.
  void InvalidateUnnamed(const ForeignChanges& changes);
  // Invalidates the attributes, and of a directory the listing.
  void InvalidateInode(Ino ino);

 private:
  const Parts parts_;
};

}  // namespace kvfs::fs
