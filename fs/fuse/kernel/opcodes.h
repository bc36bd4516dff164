// FUSE opcodes that <linux/fuse.h> may be too old to name.
#pragma once

#include <cstdint>

namespace kvfs::fs {

inline constexpr uint32_t kTmpfileOpcode = 51;
inline constexpr uint32_t kStatxOpcode = 52;

}  // namespace kvfs::fs
