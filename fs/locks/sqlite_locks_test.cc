#include "fs/locks/sqlite_locks.h"

#include <gtest/gtest.h>

namespace kvfs::fs::sqlite_locks {
namespace {

TEST(SqliteLocks, OnlyTheFirstReadLocksBeginAnAccess) {
  const FileLock pending{.begin = kPendingByte, .last = kPendingByte};
  const FileLock shared{.begin = kSharedRange.begin, .last = kSharedRange.last};
  const FileLock writing{.exclusive = true, .begin = kPendingByte, .last = kSharedRange.last};
  EXPECT_TRUE(BeginsAccess(pending, {}));
  EXPECT_TRUE(BeginsAccess(shared, LockList({pending})));
  EXPECT_FALSE(BeginsAccess(shared, LockList({writing}))) << "a downgrade must not fail";
  EXPECT_FALSE(BeginsAccess(FileLock{}, {}));
  EXPECT_FALSE(IsInUse(LockList({FileLock{}, pending})));
}

TEST(SqliteLocks, HeaderTellsTheJournalMode) {
  const Bytes start("SQLite format 3\0\x10\0", 18);
  EXPECT_TRUE(MayUseWal(start + "\2\2"));
  EXPECT_FALSE(MayUseWal(start + "\1\1"));
  EXPECT_FALSE(MayUseWal(""));
  EXPECT_TRUE(MayUseWal(Bytes(kHeaderBytes, 'x'))) << "encrypted";
}

}  // namespace
}  // namespace kvfs::fs::sqlite_locks
