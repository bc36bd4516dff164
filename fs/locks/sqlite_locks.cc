#include "fs/locks/sqlite_locks.h"

#include <algorithm>
#include <utility>

#include "fs/model/sqlite_format.h"

namespace kvfs::fs::sqlite_locks {

bool BeginsAccess(const FileLock& wanted, const LockList& held) {
  const ByteRange range{wanted.begin, wanted.last};
  return wanted.owner.kind == LockKind::kPosix && !wanted.exclusive && !IsInUse(held) &&
         (range == kSharedRange || range == ByteRange{kPendingByte, kPendingByte});
}

bool IsInUse(const LockList& locks) {
  // A writer's lock on the shared range merges with its locks on the two bytes before it.
  return std::ranges::any_of(locks.locks(), [](const FileLock& lock) {
    return lock.begin >= kPendingByte && lock.begin <= kSharedRange.begin &&
           lock.last == kSharedRange.last;
  });
}

bool MayUseWal(ByteView header) {
  constexpr size_t kReadVersionOffset = 19;
  constexpr char kWalVersion = 2;
  return header.size() >= kHeaderBytes &&
         (!sqlite::IsDatabase(header) || header[kReadVersionOffset] == kWalVersion);
}

}  // namespace kvfs::fs::sqlite_locks
