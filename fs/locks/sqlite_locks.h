// What kvfs knows about SQLite's use of locks. Pure.
//
// In WAL mode, connections coordinate through a shared mapping of `X-shm`, which works only within
// one kernel. Each holds a read lock on the database `X` until it closes, so granting that lock to
// one mount at a time keeps the database sound. SQLite reports a refusal of it as SQLITE_BUSY; it
// would report one on `X-shm` as SQLITE_PROTOCOL.
#pragma once

#include <cstdint>
#include <optional>

#include "fs/locks/lock_list.h"
#include "kvcore/base/bytes.h"

namespace kvfs::fs::sqlite_locks {

// A connection read-locks the pending byte, then the shared range, and then unlocks the former.
// No other connection can change the database while it holds either.
inline constexpr uint64_t kPendingByte = 0x40000000;
inline constexpr ByteRange kSharedRange{kPendingByte + 2, kPendingByte + 511};
inline constexpr uint64_t kHeaderBytes = 20;

// Whether `wanted` is one of those two read locks, for an owner that so far holds `held`.
bool BeginsAccess(const FileLock& wanted, const LockList& held);
// Whether the locks include those of a connection that is using the database.
bool IsInUse(const LockList& locks);
// Whether a database that starts with these kHeaderBytes may be in WAL mode. An encrypted one may.
bool MayUseWal(ByteView header);

}  // namespace kvfs::fs::sqlite_locks
