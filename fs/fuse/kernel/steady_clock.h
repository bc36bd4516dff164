// Real time for the threads of the FUSE layer, which run outside env's scheduler.
#pragma once

#include <chrono>
#include <cstdint>

namespace kvfs::fs {

inline int64_t NowMicros() {
  const auto now = std::chrono::steady_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::microseconds>(now).count();
}

}  // namespace kvfs::fs
