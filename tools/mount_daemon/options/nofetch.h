// The option nofetch=: the programs to which a thin mount refuses the files that it would have to
// fetch, so that showing or indexing a folder does not download it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::tools {

std::vector<std::string> DefaultNofetch();
// Returns the patterns of a list with colons or commas, in which "default" stands for
// DefaultNofetch() and "none" for nothing. Fails with kInvalidArgument for a path.
Result<std::vector<std::string>> ParseNofetch(std::string_view list);
std::string FormatNofetch(const std::vector<std::string>& patterns);

// Whether a pattern matches the name of the thread's process or executable. False if /proc does not
// show the thread.
bool IsListedProgram(const std::vector<std::string>& patterns, int32_t tid);

}  // namespace kvfs::tools
