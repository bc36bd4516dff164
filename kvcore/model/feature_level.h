// Feature levels. A cluster stores nothing that a program of its level would misread, and refuses
// programs that know only lower levels (doc/design/feature-levels.md).
#pragma once

#include <cstdint>

namespace kvfs::replication {

using FeatureLevel = uint32_t;

// The level of a new store that does not know yet whether its cluster is new too.
inline constexpr FeatureLevel kUndecidedFeatureLevel = 0;
inline constexpr FeatureLevel kBaseFeatureLevel = 1;    // kvfs 0.1 and 0.2
inline constexpr FeatureLevel kNewestFeatureLevel = 3;  // kvfs 0.4

// From this level on, a layout may give chunks other replicas than keys.
inline constexpr FeatureLevel kChunkPlacementLevel = 2;
// From this level on, a cluster with a journal derives its tree from the records.
inline constexpr FeatureLevel kDerivedTreeLevel = 3;

}  // namespace kvfs::replication
