#include "fs/vfs/lock/sqlite_locks.h"

#include <algorithm>
#include <array>
#include <utility>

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
  constexpr ByteView kMagic("SQLite format 3\0", 16);
  constexpr size_t kReadVersionOffset = 19;
  constexpr char kWalVersion = 2;
  return header.size() >= kHeaderBytes &&
         (!header.starts_with(kMagic) || header[kReadVersionOffset] == kWalVersion);
}

std::optional<CompanionName> ParseCompanion(ByteView name) {
  constexpr std::array<std::pair<ByteView, Companion>, 3> kSuffixes = {
      {{"-journal", Companion::kJournal},
       {"-wal", Companion::kWal},
       {"-shm", Companion::kWalIndex}}};
  for (const auto& [suffix, kind] : kSuffixes) {
    if (name.size() > suffix.size() && name.ends_with(suffix)) {
      return CompanionName{Bytes(name.substr(0, name.size() - suffix.size())), kind};
    }
  }
  return std::nullopt;
}

}  // namespace kvfs::fs::sqlite_locks
