// The time that a large message may take between nodes. The failure detector ends a call to a peer
// that is gone, so a long time-out delays only the retry of a lost message.
#pragma once

#include <cstdint>

namespace kvfs::replication {

// Allows for 32 KB/s, because several transfers share a link. A small message gets nothing extra.
constexpr int64_t SlowLinkMicros(uint64_t bytes) {
  constexpr uint64_t kSmallBytes = 32U << 10;
  constexpr int64_t kMicrosPerByte = 32;
  return bytes <= kSmallBytes ? 0 : static_cast<int64_t>(bytes) * kMicrosPerByte;
}

}  // namespace kvfs::replication
