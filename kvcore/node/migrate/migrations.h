// The steps that bring a store of an earlier format to the present one when it is opened. The code
// above this folder then reads one format. A step for a new format belongs here, with a fixture in
// tests/compat.
//
// The conversion to a derived tree is no such step: machines convert while they are apart, and join
// their results later (kvcore/journal/convert).
#pragma once

#include <cstdint>
#include <vector>

#include "kvcore/model/local_store.h"

namespace kvfs::node {

// Returns the writes of all steps after `format`, to be applied in one batch. Changes nothing.
Result<std::vector<replication::StoreWrite>> PlanMigration(uint32_t format,
                                                           replication::LocalStore* store);

}  // namespace kvfs::node
