// What kvfs knows about the files of LMDB. Pure.
#pragma once

#include "kvcore/base/bytes.h"

namespace kvfs::fs::lmdb {

inline constexpr size_t kLockHeadBytes = 16;

// Whether a file that begins with these kLockHeadBytes can be a lock file. That starts with
// 0xBEEFC0DE, unless its mapping has not been written back yet.
inline bool MayBeLockFile(ByteView head) {
  return head.size() == kLockHeadBytes &&
         (head.starts_with("\xde\xc0\xef\xbe") || head.find_first_not_of('\0') == ByteView::npos);
}

}  // namespace kvfs::fs::lmdb
