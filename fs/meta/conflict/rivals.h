// Files that contest one name: an equal one is dropped, and the others are noted. Pure.
#pragma once

#include "fs/meta/conflict/places.h"

namespace kvfs::fs::resolver {

// A file with all that decides whether it equals another.
struct Rival {
  LoadedInode inode;
  Bytes inline_bytes{};
  const Items* xattrs = nullptr;
};

// One side of a conflict over a name, and where it is put.
struct NamedVersion {
  InodeRef ref;
  VersionStamp stamp;
  pb::Link place;
  std::optional<pb::Inode> record{};  // if it differs from the stored one
};
Planned<NamedVersion> NamedVersionOf(const client::Item& entry, Ino directory, ByteView name);

// Takes `link` from the loser's record if the winner has its type, content and extended attributes.
// Returns whether it did. The caller changes the entry.
Planned<bool> DropIfDuplicate(const Snapshot& snapshot, InodeRef loser, const pb::Link& link,
                              InodeRef winner, ChangeSet* changes);

// Decides between a deleted file that comes back, at `version`, and the file that has `taken` its
// name. An equal one is left with no link. Returns false if no resolved file has the name.
Planned<bool> MeetOccupant(const Snapshot& snapshot, Rival* returning, const Place& taken,
                           NamedVersion version, ChangeSet* changes);

// Adds the note of a conflict between two or more versions. The winner comes first.
Blocker NoteRivals(const Snapshot& snapshot, const std::vector<NamedVersion>& versions,
                   ChangeSet* changes);
// Notes that the file at `loser` contests the name `winner`. Returns the conflict name beside the
// winner, to which the caller has to move it. Fails with ENOENT if either name is absent.
Planned<Bytes> NoteRival(const Snapshot& snapshot, const pb::Link& winner, const pb::Link& loser,
                         ChangeSet* changes);

}  // namespace kvfs::fs::resolver
