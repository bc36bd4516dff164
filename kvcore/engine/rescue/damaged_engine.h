// Reads what is left in a store whose files are damaged. Nothing here changes the store, and
// `options` need not be read-only.
#pragma once

#include <functional>
#include <string>

#include "kvcore/engine/util/options.h"
#include "kvcore/env/env.h"

namespace kvfs::engine {

// An error ends the walk.
using ValueVisitor = std::function<Status(ByteView key, ByteView value)>;

// Visits the readable keys with a prefix in order. Damage may uncover values that were replaced or
// deleted, and what follows damage in a log is left to ReplayDamagedLogs(). Returns why the store
// does not open, or "".
Result<std::string> ForEachReadableKey(Options options, env::Env env, const std::string& directory,
                                       const ValueVisitor& visit, ByteView prefix = {});

// Returns whether ForEachReadableKey() would miss any key.
Result<bool> HasLostKeys(const Options& options, env::Env env, const std::string& directory);

// Visits every readable value in the tables, logs and blob files, also replaced and deleted ones,
// in no order. It needs no manifest. A blob does not know its key, so that is empty.
Status ForEachStoredValue(const Options& options, env::Env env, const std::string& directory,
                          const ValueVisitor& visit);

// Visits the newest readable value of each key that is neither deleted nor in a blob, in no order.
// It needs no manifest, and so serves for a store that does not open.
Status ForEachNewestValue(const Options& options, env::Env env, const std::string& directory,
                          const ValueVisitor& visit);

}  // namespace kvfs::engine
