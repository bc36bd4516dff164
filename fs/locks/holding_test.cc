#include "fs/locks/holding.h"

#include <gtest/gtest.h>

namespace kvfs::fs {
namespace {

TEST(JudgeForeignWrite, FindsAViolationOnlyWhereTheLockMayHaveTwoHolders) {
  using enum ForeignWrite;
  const LockList whole({FileLock{.exclusive = true}});
  const LockList part({FileLock{.exclusive = true, .last = 9}});
  EXPECT_EQ(JudgeForeignWrite({.is_broken = true}), kAllowed);
  EXPECT_EQ(JudgeForeignWrite({.locks = whole}), kAllowed);
  EXPECT_EQ(JudgeForeignWrite({.locks = part, .is_current = false}), kUndecided);
  EXPECT_EQ(JudgeForeignWrite({.locks = part, .is_broken = true}), kViolation);
  EXPECT_EQ(JudgeForeignWrite({.locks = whole, .has_revoked = true}), kViolation);
  EXPECT_EQ(JudgeForeignWrite({.locks = part, .has_revoked = true}), kAllowed);
}

}  // namespace
}  // namespace kvfs::fs
