// The ring for a terminal: unrolled, one line for each node.
#pragma once

#include <string>

#include "kvcore/ring/layout.h"

namespace kvfs::tools {

// Lines of at most 80 columns.
std::string RingStrips(const ring::Layout& layout);

}  // namespace kvfs::tools
