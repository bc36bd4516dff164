// Names for files that meet in one directory of a copy.
#pragma once

#include <set>

#include "kvcore/base/bytes.h"

namespace kvfs::tools {

// Returns `wanted`, or else the first free one of `wanted.conflict-N`, and adds it to `taken`.
Bytes ClaimName(const Bytes& wanted, std::set<Bytes>* taken);

}  // namespace kvfs::tools
