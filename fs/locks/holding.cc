#include "fs/locks/holding.h"

#include <algorithm>

#include "fs/locks/sqlite_locks.h"

namespace kvfs::fs {

ForeignWrite JudgeForeignWrite(const Holding& holding) {
  if (holding.locks.empty()) {
    return ForeignWrite::kAllowed;
  }
  const bool covers_file = std::ranges::any_of(holding.locks.locks(), [](const FileLock& lock) {
    return lock.begin == 0 && lock.last == kLastByte;
  });
  if (holding.is_broken || (holding.has_revoked && covers_file) ||
      sqlite_locks::IsInUse(holding.locks)) {
    return ForeignWrite::kViolation;
  }
  return holding.is_current ? ForeignWrite::kAllowed : ForeignWrite::kUndecided;
}

}  // namespace kvfs::fs
