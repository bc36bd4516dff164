// Conflict copies and common ancestors: the inodes that the resolver creates. Pure.
#pragma once

#include "fs/resolver/file_items.h"

namespace kvfs::fs::resolver {

// Every mount derives the same inode for the copy of a version.
InodeRef CopyRefOf(InodeRef original, const LostContent& lost);
// Marks a record as that of a version which has lost to `winner`.
void SetOrigin(Ino winner, const VersionStamp& stamp, pb::Inode* record);

// What becomes of the versions of one inode's content.
struct ReferenceMoves {
  pb::Inode kept;
  bool renews = false;  // another side may have dropped references of the kept version
  std::vector<LostContent> copied{};
  std::vector<pb::Inode> discarded{};
};
// Gives the copies their chunk references, and drops those that the inode no longer needs.
// Where the snapshot defers references, it adds jobs that do so.
Blocker MoveReferences(const Snapshot& snapshot, InodeRef file, const ReferenceMoves& moves,
                       ChangeSet* changes);
// Drops the file's references that only its `former` contents need. Returns whether there are any.
Planned<bool> DropSurplus(const Snapshot& snapshot, InodeRef file,
                          const std::vector<pb::Inode>& former, const pb::Inode& kept,
                          ChangeSet* changes);

// The file that a copy takes its attributes and its place from.
struct Original {
  InodeRef ref;
  pb::Inode record;
  Xattrs xattrs{};
  pb::Link link{};
};
// Creates the copy and adds it to the note. The caller sees to its chunk references.
Blocker PutCopy(const Snapshot& snapshot, const Original& original, const LostContent& lost,
                pb::ConflictNote* note, ChangeSet* changes);

// Creates the copy for a writer whose version has lost, unless it exists. Fails with ENODATA if the
// version's chunks are gone, and with ESTALE if the file has no name.
Planned<Plan> PlanCopyForWriter(const Snapshot& snapshot, InodeRef file, const LostContent& lost);

// Gives the content that all `records` descend from an inode, if it was kept, and adds that to the
// note. The winner comes first, and `dot` is that of the second.
Blocker PutAncestor(const Snapshot& snapshot, const std::vector<pb::Inode>& records,
                    client::Dot dot, pb::ConflictNote* note, ChangeSet* changes);

}  // namespace kvfs::fs::resolver
