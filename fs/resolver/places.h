// Where an inode has a name, or can get one. Parts of planners; pure.
#pragma once

#include "fs/resolver/snapshot.h"

namespace kvfs::fs::resolver {

// A name that an inode has, or might have.
struct Place {
  pb::Link link;
  VersionStamp stamp{};  // of the version that says so
  Bytes ck{};
  ItemPointer entry = nullptr;
  bool is_here = false;         // a version of the entry leads to the inode
  bool is_provisional = false;  // see pb::Dentry

  Ino parent() const { return link.parent(); }
};
using Places = std::vector<Place>;

pb::Link LinkAt(Ino parent, ByteView name, uint64_t link_id = 0);
bool IsSameName(const pb::Link& a, const pb::Link& b);

// Returns the restricted subtree that a directory belongs to, or 0.
Planned<Ino> RealmOf(const Snapshot& snapshot, Ino directory);

// Returns a directory's record and those above it, up to the root or once around a cycle. A removed
// directory counts with its tombstone.
Planned<std::vector<pb::Inode>> AncestorsOf(const Snapshot& snapshot, Ino directory);

// Whether a directory has neither a record nor entries: it is removed, or not merged yet.
Planned<bool> IsVacant(const Snapshot& snapshot, Ino directory);

// Reads the entries of the candidates, and leaves out repetitions.
Planned<Places> FindPlaces(const Snapshot& snapshot, Ino ino, Places candidates);
Planned<Place> FindPlace(const Snapshot& snapshot, Ino ino, Place candidate);
// The same for candidates and hints, but only within the inode's restricted subtree: a client that
// may write a record must not gain names elsewhere by it.
Planned<Places> FindOwnPlaces(const Snapshot& snapshot, InodeRef ref, Places candidates,
                              const std::vector<pb::Link>& hints);

// Returns the conflict name for the inode that has lost `name`; another if that one is taken.
Planned<Bytes> FreeName(const Snapshot& snapshot, Ino directory, ByteView name, VersionStamp stamp,
                        Ino ino);

// Postpones the naming of an inode that has neither a name nor a conflict, while that is unsafe.
Blocker AwaitOtherHalf(const Snapshot& snapshot, InodeRef ref, const Places& places);
// Whether an entry at one of the places may still be on a branch that is out of reach.
Planned<bool> MayNameArrive(const Snapshot& snapshot, InodeRef ref, const Places& places);
// Whether the name is unused, in a directory that exists.
Planned<bool> IsFree(const Snapshot& snapshot, const Place& place);
// Returns the first of `places` whose directory exists or can be restored, or else one in
// lost+found. `restoring` are the directories that are being restored and wait for this.
Planned<Place> ChoosePlace(const Snapshot& snapshot, InodeRef ref, Places places,
                           VersionStamp stamp, const std::vector<Ino>& restoring = {});

// Writes the entry unless it is right already, or has siblings. With `rewrite`, also a right one.
void PutEntry(const Snapshot& snapshot, InodeRef ref, uint32_t mode, const Place& place,
              bool rewrite, ChangeSet* changes);
// Erases the entries that lead to the inode alone.
void EraseEntries(const Places& places, ChangeSet* changes);
// Erases the `names` of an absent inode, once no replica can bring it any more.
Blocker EraseDanglingEntries(const Snapshot& snapshot, InodeRef ref,
                             const std::vector<pb::Link>& names, ChangeSet* changes);
// Adds a job that resolves the inode again, since names at `places` may be merged later.
void RecheckLater(const Snapshot& snapshot, InodeRef ref, const Places& places, ChangeSet* changes);

}  // namespace kvfs::fs::resolver
