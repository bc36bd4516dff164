// The inode numbers under which the kernel knows machine-local files. They lie above all shared
// ones, and are even, so that a program that keeps them in a double still tells them apart.
#pragma once

#include "fs/model/types.h"

namespace kvfs::fs {

inline constexpr Ino kFirstLocalIno = Ino{1} << 53;

constexpr bool IsLocalIno(Ino ino) { return ino / kFirstLocalIno == 1; }
constexpr Ino ShownLocalIno(Ino stored) { return kFirstLocalIno + 2 * stored; }
constexpr Ino StoredLocalIno(Ino shown) { return (shown - kFirstLocalIno) / 2; }

}  // namespace kvfs::fs
