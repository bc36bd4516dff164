// The seeds of the replication fuzzer. Each is a valid exchange, because random changes alone
// rarely produce one that passes the checks of several messages in a row.
#pragma once

#include <map>
#include <string>

#include "kvcore/base/bytes.h"

namespace kvfs::fuzz {

// Returns the seeds by file name.
std::map<std::string, Bytes> ReplicationSeeds();

}  // namespace kvfs::fuzz
