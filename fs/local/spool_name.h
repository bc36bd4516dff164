// The name of a Spool in the root of the local store: `private INODE DIRECTORY`.
#pragma once

#include <string>

#include "fs/model/types.h"
#include "kvcore/base/bytes.h"

namespace kvfs::fs {

inline constexpr ByteView kSpoolPrefix = "private ";

// Returns the name of a private file's spool, without the number of the directory.
inline Bytes SpoolNameStart(Ino file) { return Bytes(kSpoolPrefix) + std::to_string(file) + " "; }

}  // namespace kvfs::fs
