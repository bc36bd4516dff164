// Seals the commits that a killed daemon has left unsealed in a store that is also damaged.
#pragma once

#include <string>

#include "kvcore/engine/util/options.h"
#include "kvcore/env/env.h"
#include "kvcore/journal/log/record.h"

namespace kvfs::fs {

// Returns the record that the daemon would have made of its burst and its held files, and leaves
// the store as it is. `record` has its dot, order and dependencies.
// Fails if the store does not open, or has lost one of the commits or something that they build on.
// Damage in the logs hides commits, so the caller must rule that out.
Result<journal::pb::Record> SealDamagedBurst(engine::Options options, env::Env env,
                                             const std::string& directory,
                                             journal::pb::Record record);

}  // namespace kvfs::fs
