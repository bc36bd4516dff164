// Finds the directories in or below which something has changed since a moment, so that a rewind
// can pass over the others. It reads the rows of history, and of the tree only what they name.
#pragma once

#include <optional>
#include <set>

#include "fs/history/moments/rows.h"

namespace kvfs::fs::moments {

// Returns nullopt if they are too many for one reply.
Result<std::optional<std::set<Ino>>> ChangedDirectories(const Rows& rows, int64_t tag);

// Returns the inodes that may have versions, and the directories that have them now below them.
Result<std::set<Ino>> InodesWithVersions(const Rows& rows);

}  // namespace kvfs::fs::moments
