// The one number that says whether two programs of kvfs can talk: nodes, clients, and a command
// with its daemon. Programs with different numbers refuse each other, so no message needs a field
// or a fallback for another release (doc/operations/upgrading.md).
#pragma once

#include <cstdint>

namespace kvfs {

// Raise it in the first change after a release that the released programs would misread.
inline constexpr uint16_t kProtocolVersion = 4;

}  // namespace kvfs
