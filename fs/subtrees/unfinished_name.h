// The name that the copy of a tree has until it is whole.
#pragma once

#include "fs/subtrees/tree_cloner.h"
#include "kvcore/base/hash.h"

namespace kvfs::fs {

// Returns how that name begins, so that a restarted daemon can tell its own leftover from the copy
// that another mount is making. A random number follows.
inline Bytes UnfinishedCopyStem(ByteView final_name) {
  constexpr size_t kDigits = 16;
  return Bytes(kUnfinishedCopyPrefix) + ToHex(AsBytes(Sha256(final_name))).substr(0, kDigits) + "-";
}

}  // namespace kvfs::fs
