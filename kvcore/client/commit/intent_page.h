// Reads the intents of a partition key from a replica's reply. Pure.
#pragma once

#include <vector>

#include "kvcore/client/commit/intent.h"

namespace kvfs::client {

// Returns one intent for each item that has a live version. Fails with kCorruption.
Result<std::vector<Intent>> DecodeIntents(const replication::pb::Page& page);

}  // namespace kvfs::client
