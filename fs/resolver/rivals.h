// Decides between inodes that claim one name. Parts of planners; pure.
#pragma once

#include "fs/resolver/draft.h"

namespace kvfs::fs::resolver {

// An inode under a name.
struct Claim {
  InodeRef ref;
  VersionStamp stamp;
  pb::Link place;
  bool was_dropped_empty = false;  // it lost the name before its first write, and claims it again
};
Planned<Claim> ClaimOf(const client::Item& entry, Ino directory, ByteView name);

enum class Precedence : uint8_t {
  kByRank,
  kFirstStays,  // the others are deleted files that come back
};
// Leaves one of the claims at `name`, and returns its inode, or 0. The others are dropped if they
// add nothing, and get conflict names if they do. Where no rule says otherwise, the first one wins.
Planned<Ino> Contest(std::vector<Claim> claims, const pb::Link& name, Precedence precedence,
                     Draft* draft);

// Unlinks the loser. If a program still writes to the file, it claims the name again.
Blocker DropLoser(Draft::Inode* loser, const pb::Link& place, Draft* draft);

// Unlinks the loser if the winner has its type, content and extended attributes.
Planned<bool> DropIfDuplicate(const Claim& loser, InodeRef winner, Draft* draft);

// Notes that the file at `loser` contests the name `winner`. Returns the conflict name beside the
// winner, to which the caller has to move it. Fails with ENOENT if either name is absent.
Planned<Bytes> NoteRival(const Snapshot& snapshot, const pb::Link& winner, const pb::Link& loser,
                         ChangeSet* changes);

}  // namespace kvfs::fs::resolver
