// Internal keys for the tests of the engine's parts.
#pragma once

#include <cstdint>

#include "kvcore/base/bytes.h"
#include "kvcore/engine/util/internal_key.h"

namespace kvfs::engine {

inline Bytes Key(ByteView user_key, uint64_t sequence, EntryType type = EntryType::kValue) {
  Bytes key;
  AppendInternalKey(user_key, sequence, type, &key);
  return key;
}

}  // namespace kvfs::engine
