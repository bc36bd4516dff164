// Zstandard frames for messages between nodes, and for the items of a vault. Thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"

namespace kvfs::replication {

enum class Effort : uint8_t { kLow, kDefault };

// The frame refers to `base`, bytes that the receiver has, wherever `plain` repeats them.
Bytes Compress(ByteView plain, ByteView base = {}, Effort effort = Effort::kDefault);
// Fails with kCorruption if the frame is malformed, needs another base, or holds more than
// `max_bytes`.
Result<Bytes> Decompress(ByteView frame, size_t max_bytes, ByteView base = {});

}  // namespace kvfs::replication
