// Keeps a node's counters from going back when its store does. A store that was rolled back in
// place looks like any other, so the wall clock sets a floor at every start
// (doc/design/data-model.md).
#pragma once

#include <cstdint>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/model/local_store.h"

namespace kvfs::node {

// Raises the counter of the NumberSource at `key` to at least `floor` and returns its value. Call
// it before opening the source, whose first reservation makes the change durable. kCorruption.
Result<uint64_t> RaiseCounter(const Bytes& key, uint64_t floor, replication::LocalStore* store);

}  // namespace kvfs::node
