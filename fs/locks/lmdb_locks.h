// What kvfs knows about LMDB's use of locks. Pure.
//
// Processes coordinate through a shared mapping of the lock file, which works only within one
// kernel. To open a database, a process tries to write-lock that file's first byte. If that works,
// it rebuilds the file and downgrades the lock. If not, it waits for a read lock and trusts what it
// finds. It keeps the read lock until it closes the database.
#pragma once

#include <algorithm>

#include "fs/locks/lock_list.h"

namespace kvfs::fs::lmdb_locks {

inline constexpr ByteRange kUseRange{0, 0};

inline bool IsUseLock(const FileLock& lock) {
  return lock.owner.kind == LockKind::kPosix && ByteRange{lock.begin, lock.last} == kUseRange;
}

// Whether the locks of a lock file include that of a process which has the database open.
inline bool IsInUse(const LockList& locks) { return std::ranges::any_of(locks.locks(), IsUseLock); }

}  // namespace kvfs::fs::lmdb_locks
