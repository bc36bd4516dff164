// Chooses the move that is undone if directories are each other's ancestors. Pure.
#pragma once

#include "fs/resolver/places.h"

namespace kvfs::fs::resolver {

struct Undoing {
  Ino directory = 0;  // 0 if no former parent is known outside the cycle
  pb::Link place{};
};

// Takes the records or tombstones on a cycle, and prefers the latest move. If all former parents
// now lie below the cycle, it tries theirs.
Planned<Undoing> FindMoveToUndo(const Snapshot& snapshot, std::vector<pb::Inode> cycle);

}  // namespace kvfs::fs::resolver
