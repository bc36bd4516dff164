#include "kvcore/base/thread_cache.h"

#include <gtest/gtest.h>

namespace kvfs {
namespace {

TEST(ThreadCacheWatch, WakesTheThreadOnceAfterWork) {
  ThreadCacheWatch watch;
  EXPECT_EQ(watch.PrepareSleep(0), -1);
  watch.NoteWork(0);
  EXPECT_EQ(watch.PrepareSleep(ThreadCacheWatch::kRestMicros - 2'500), 3);
  EXPECT_EQ(watch.PrepareSleep(ThreadCacheWatch::kRestMicros), -1);
}

}  // namespace
}  // namespace kvfs
