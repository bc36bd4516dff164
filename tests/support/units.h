// Units that many tests count in.
#pragma once

#include <cstdint>

namespace kvfs {

inline constexpr int64_t kSecond = 1'000'000;  // in microseconds
inline constexpr uint64_t kMiB = 1u << 20;

}  // namespace kvfs
