// Level: how many of a partition's homes have to agree on what is read, or hold what was written,
// and who they are (doc/operations/quorum-mounts.md). Pure.
#pragma once

#include <cstdint>
#include <string_view>

#include "kvcore/base/status.h"
#include "kvcore/replication/quorum/placement.h"

namespace kvfs::replication {

// For a read each asks for no fewer homes than the one before it. A write has a majority at least.
enum class Level : uint8_t {
  kOne,          // any one
  kLocalQuorum,  // a majority of those in the own datacentre
  kQuorum,       // a majority of all
  kEachQuorum,   // a majority in each datacentre
  kAll,          // every one
};

// "one", "local-quorum", "quorum", "each-quorum" or "all". kInvalidArgument names these.
Result<Level> ParseLevel(std::string_view name);
std::string_view LevelName(Level level);

// What is read may be old, and may never be decided.
inline bool IsWeak(Level level) { return level < Level::kQuorum; }
// A majority is not enough, and what homes take in without one does not count.
inline bool IsWide(Level level) { return level > Level::kQuorum; }

// Who has to agree at this level: a majority of each set of what is returned or, with kOne, any of
// its homes, those in `datacentre` first. Without `datacentre` every site is the own one. No homes:
// none is there.
Electorate ElectorateAt(Level level, std::string_view datacentre, Electorate all);

}  // namespace kvfs::replication
