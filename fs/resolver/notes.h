// Conflict notes: what `kvfs-admin conflicts` shows of a decision. Pure.
#pragma once

#include "fs/model/change_set.h"
#include "fs/model/conflict.h"

namespace kvfs::fs::resolver {

pb::ConflictNote NewNote(pb::ConflictNote::Kind kind, InodeRef ref);
// Adds a version with this `content`, which is now the inode `ino` at `place`.
void AddVersion(const VersionStamp& stamp, const pb::Inode& content, Ino ino, const pb::Link& place,
                pb::ConflictNote* note);
// Writes the note under a key that its inode and versions determine, so that mounts agree on it.
void PutNote(pb::ConflictNote note, ChangeSet* changes);

}  // namespace kvfs::fs::resolver
