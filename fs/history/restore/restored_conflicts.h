// Lists a conflict again when an undo has brought its copy back. History has no notes of conflicts,
// and the restored copy is an ordinary file, so the note is made anew from the two files.
#pragma once

#include "fs/history/restore/parts.h"
#include "fs/history/restore/past_tree.h"

namespace kvfs::fs::history {

// Whether a restored file is a conflict copy that needs a note of its own.
bool IsRestoredCopy(ByteView path, const pb::Inode& past);

// `path` is where the copy is now, and `copy` its record in `past`. Does nothing if the original is
// gone.
Task<Errno> NoteRestoredConflict(const Parts* parts, const Past* past, Bytes path, pb::Inode copy);

}  // namespace kvfs::fs::history
