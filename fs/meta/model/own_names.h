// Names that kvfs itself puts into the tree.
#pragma once

#include "kvcore/base/bytes.h"

namespace kvfs::fs {

inline constexpr ByteView kTrashName = ".trash";  // in the root
// `kvfs import` writes a file under this prefix, and then renames it.
inline constexpr ByteView kImportPrefix = ".kvfs-import-";

}  // namespace kvfs::fs
