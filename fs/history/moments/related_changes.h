// Finds the changes that an undo must take back together, although they have different paths.
#pragma once

#include <cstddef>
#include <span>
#include <vector>

#include "fs/history/moments/change_scan.h"

namespace kvfs::fs::moments {

// Whether `path` is a conflict copy of `original`, or lies in one. Both begin with a slash.
bool IsInConflictCopy(ByteView path, ByteView original);

// Whether a change of a conflict copy is the work of a resolve, which deletes it, or of the undo of
// that. The copy's arrival and its edits are not.
Result<bool> IsResolveOrItsUndo(const Rows& rows, const Change& change);

// Returns `wanted` with the changes of its `step` at the other hard links of its files, and with
// what a resolve has done to the originals of its conflict copies. All lists are ascending indexes
// into `changes`.
Result<std::vector<size_t>> WithRelatedChanges(const Rows& rows, std::span<const Change> changes,
                                               std::span<const size_t> step,
                                               std::span<const size_t> wanted);

}  // namespace kvfs::fs::moments
