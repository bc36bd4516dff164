#include "fs/fuse/requests/path_retries.h"

#include <gtest/gtest.h>

namespace kvfs::fs {
namespace {

TEST(PathRetries, OnlyTheThreadsNextOpenOfWhatItFoundIsARetry) {
  PathRetries retries;
  retries.Failed(7, PathAttempt::kFirst, Errno(ESTALE), 100);
  EXPECT_EQ(retries.OfLookup(8), PathAttempt::kFirst);
  EXPECT_EQ(retries.End(8, 100), PathAttempt::kFirst);
  EXPECT_EQ(retries.OfLookup(7), PathAttempt::kRepeated);
  retries.LookedUp(7, 101);
  EXPECT_EQ(retries.End(7, 101), PathAttempt::kRepeated);
  EXPECT_EQ(retries.End(7, 101), PathAttempt::kFirst);

  retries.Failed(7, PathAttempt::kFirst, Errno(ESTALE), 100);
  retries.LookedUp(7, 0);  // the program got ENOENT, and goes on to open another file
  EXPECT_EQ(retries.End(7, 200), PathAttempt::kFirst);
}

TEST(PathRetries, RetryWithoutAnOpenEnds) {
  PathRetries retries;
  retries.Failed(7, PathAttempt::kFirst, Errno(ESTALE), 100);
  for (int i = 0; i < PathRetries::kMaxLookups; ++i) {
    EXPECT_EQ(retries.OfLookup(7), PathAttempt::kRepeated);
  }
  EXPECT_EQ(retries.OfLookup(7), PathAttempt::kFirst);
}

}  // namespace
}  // namespace kvfs::fs
