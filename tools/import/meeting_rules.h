// What an import does where its destination has an entry already. The rules are those of sync
// (doc/guides/conflicts.md). The functions that return an int return 0 or an errno.
#pragma once

#include "tools/import/local_files.h"

namespace kvfs::tools {

// Finds out whether `there` can stand for `source`: an equal file, or a directory that may take its
// entries.
int CanUnite(const DirectoryEntry& source, const DirectoryEntry& there, const ByteCounter& counter,
             bool* can_unite);
// Finds out whether two directories are different states of one database.
int AreRivalUnits(const DirectoryEntry& source, const DirectoryEntry& there,
                  const ByteCounter& counter, bool* are_rivals);

// Leaves group and others of `there` only what both give them. Changes the attributes in `source`
// to those of the union.
int NarrowToShared(DirectoryEntry* source, DirectoryEntry there);

bool IsSqliteDatabase(const DirectoryEntry& file);
// Returns whether `source` should have the name of `there`, which differs from it.
bool TakesName(const DirectoryEntry& source, const DirectoryEntry& there);

}  // namespace kvfs::tools
