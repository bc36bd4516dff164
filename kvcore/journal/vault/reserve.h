// The *reserve* is a file of noise. Deleting it makes room for the checkpoint and the reports with
// which a full vault frees its space (doc/design/vault.md).
#pragma once

#include <cstdint>

#include "kvcore/base/status.h"
#include "kvcore/base/task.h"
#include "kvcore/journal/vault/archive.h"

namespace kvfs::journal::vault {

inline constexpr char kReservePath[] = "reserve";
// What it has beyond the size of the tree, for reports and for live chunks of retired files.
inline constexpr uint64_t kReserveSlackBytes = 32U << 10;
// A full vault compacts pack by pack, so a small place gets small packs: it has room for so many.
inline constexpr uint64_t kLeastPacks = 16;

// Writes the reserve if it is missing, or if it is too small for the tree and `may_grow`. A full
// vault keeps the part that fits.
Task<Status> KeepReserve(Archive* archive, uint64_t tree_bytes, bool may_grow);

}  // namespace kvfs::journal::vault
