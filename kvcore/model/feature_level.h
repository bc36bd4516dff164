// Feature levels. A cluster stores nothing that a program of its level would misread, and refuses
// programs that know only lower levels (doc/design/feature-levels.md).
#pragma once

#include <cstdint>

namespace kvfs::replication {

using FeatureLevel = uint32_t;

// The level of a new store that does not know yet whether its cluster is new too.
inline constexpr FeatureLevel kUndecidedFeatureLevel = 0;
inline constexpr FeatureLevel kBaseFeatureLevel = 1;    // kvfs 0.1 and 0.2, and standalone stores
inline constexpr FeatureLevel kNewestFeatureLevel = 4;  // kvfs 0.5

// This version works with no lower levels, so a node raises its cluster to them without consent.
inline constexpr FeatureLevel kOldestClusterLevel = 2;
inline constexpr FeatureLevel kDerivedTreeLevel = 3;  // of a cluster with a journal

// From this level on, a cluster with a journal and keys can have members outside its layout.
inline constexpr FeatureLevel kRosterLevel = 4;
// From this level on, each member keeps its own history, and facts can be drafts.
inline constexpr FeatureLevel kMomentsLevel = 4;

}  // namespace kvfs::replication
