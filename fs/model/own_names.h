// Names that kvfs itself puts into the tree.
#pragma once

#include "kvcore/base/bytes.h"

namespace kvfs::fs {

inline constexpr ByteView kTrashName = ".trash";          // in the root
inline constexpr ByteView kSnapshotsName = ".snapshots";  // the same
// `kvfs import` writes a file under this prefix, and then renames it.
inline constexpr ByteView kImportPrefix = ".kvfs-import-";
// A database directory has this prefix until its owner has heard that it was replaced by a copy.
inline constexpr ByteView kFormerPrefix = ".kvfs-former-";

}  // namespace kvfs::fs
