// Copies what is readable and worth keeping from a damaged store into a new one: the chunks, the
// journal's records and a thin machine's pins. Chunks and records never change, so it does no harm
// if the damage uncovers some that were deleted.
#pragma once

#include <string>

#include "kvcore/engine/util/options.h"
#include "kvcore/env/env.h"

namespace kvfs::tools {

// Creates the store `to`, and syncs it. Returns why nothing could be copied, or "".
Result<std::string> RescueStore(engine::Options options, env::Env env, const std::string& from,
                                const std::string& to);

}  // namespace kvfs::tools
