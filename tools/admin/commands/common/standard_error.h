// Warnings and per-file failures that a command reports without stopping.
#pragma once

#include <cstdio>
#include <string>

#include "tools/common/cli/terminal.h"

namespace kvfs::tools {

// Prints one line. A terminal does not get the control characters that a file name may contain.
inline void PrintToStderr(const std::string& line) { PrintLine(stderr, "%s", line.c_str()); }

}  // namespace kvfs::tools
