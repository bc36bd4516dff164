// Undoes the moves of directories that would form a cycle. Pure.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <vector>

#include "fs/tree/facts.h"

namespace kvfs::fs::derive {

// Returns the places of a directory, as in InodeView. The result must stay valid.
using PlacesLookup = std::function<const std::vector<pb::Claim>&(Ino)>;

// Returns which place each directory takes, where that is not its first. Only cycles above the
// directories `starts` are found.
//
// In a cycle, the directory that was moved last takes its next place. Cycles are disjoint, so the
// result does not depend on the order in which they are found.
std::map<Ino, uint32_t> BreakCycles(const std::set<Ino>& starts, const PlacesLookup& places_of);

}  // namespace kvfs::fs::derive
