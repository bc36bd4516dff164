// Finds the group that a name in a shared directory belongs to, and its side
// (doc/design/local-paths.md). Functions; no state.
#pragma once

#include "fs/local/border.h"

namespace kvfs::fs {

struct DirectoryGroup {
  const groups::DirectoryKind* kind = nullptr;  // null: the directory is no group
  Side side = Side::kNone;  // shared if a member directly in it is; else that of its main file
};

// Both go by the entries that the directory has on both sides, and by `entry` as if it existed.
Task<FsResult<DirectoryGroup>> FindDirectoryGroup(Border* border, EntryName entry);
// Returns the side of the unit or git directory to which the entry belongs at any depth, or kNone.
Task<FsResult<Side>> SideOfEnclosingGroup(Border* border, EntryName entry);
// Returns kLocal if the entry's directory is a group that stays at home, and else kNone. It is
// quick.
Task<FsResult<Side>> SideOfGroupAtHome(Border* border, EntryName entry);

}  // namespace kvfs::fs
