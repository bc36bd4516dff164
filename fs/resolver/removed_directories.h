// Decides whether a directory that one side has removed stays removed. Part of a planner; pure.
#pragma once

#include <optional>
#include <vector>

#include "fs/resolver/snapshot.h"

namespace kvfs::fs::resolver {

// Whether `version` of a directory has a later name or later permissions than `other`.
bool HasLaterNameOrMode(const pb::Inode& version, const pb::Inode& other);

// Plans the erasure of what has outlived an rmdir. Returns nullopt if the directory is to exist.
// `hints` are names under which it was found.
Planned<std::optional<Plan>> PlanRemoval(const Snapshot& snapshot, Ino ino, const InodeItems& items,
                                         const std::vector<pb::Link>& hints);

}  // namespace kvfs::fs::resolver
