// Brings the whole local trunk up to date. A node needs this before it can serve reads from its own
// replica, when its journal is new or has skipped records that only the trunk still contains.
#pragma once

#include "kvcore/journal/sync/trunk_feeder.h"

namespace kvfs::journal {

// Returns OK once the local trunk contains everything that was decided before the call. Fails with
// kUnavailable without a majority, and while this node is recovering.
Task<Status> CatchUpTrunk(const Shared* shared, TrunkFeeder* feeder);
// Does the same for one key.
Task<Status> CatchUpTrunkKey(const Shared* shared, TrunkFeeder* feeder, Bytes pk);

}  // namespace kvfs::journal
