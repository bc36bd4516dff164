// Keeps each version of a SQLite database with its own WAL or journal, in the commit that decides
// on the database (names/database_family.h). Parts of planners; pure.
#pragma once

#include "fs/resolver/draft.h"

namespace kvfs::fs::resolver {

// A version of a database, and what becomes of it.
struct DatabaseVersion {
  pb::Inode record;  // as its side left it
  VersionStamp stamp{};
  InodeRef ref{};  // of the inode that it becomes; 0 if it is discarded
  pb::Link place{};
};

// Names each version's companions after it, and unlinks those of discarded versions. Does nothing
// for ordinary files.
Blocker PlaceCompanions(const std::vector<DatabaseVersion>& versions, Draft* draft);

// Makes a companion wait until the conflict of its database is resolved, which also resolves its
// own.
Blocker AwaitDatabase(const Snapshot& snapshot, const pb::Inode& companion);

// Whether the file at `name` is SQLite's `-shm` or LMDB's lock file. Neither holds data, and each
// fits only the database of its own side.
Planned<bool> IsSharedMemory(const Snapshot& snapshot, const FileBytes& file, const pb::Link& name);
// Unlinks a member of a database so that the connections that use it notice.
Blocker Evict(Draft::Inode* file, const pb::Link& name, Draft* draft);

}  // namespace kvfs::fs::resolver
