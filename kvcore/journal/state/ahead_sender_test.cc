#include "kvcore/journal/state/ahead_sender.h"

#include <gtest/gtest.h>

namespace kvfs::journal {
namespace {

TEST(NextAheadChunks, FollowsTheLinkButGrowsInSteps) {
  EXPECT_EQ(NextAheadChunks(10, kAheadMicros), 10U);
  EXPECT_EQ(NextAheadChunks(10, 2 * kAheadMicros), 5U);
  EXPECT_EQ(NextAheadChunks(10, 0), 40U);
}

TEST(NextAheadChunks, NeitherStopsNorGrowsWithoutBound) {
  EXPECT_EQ(NextAheadChunks(1, 100 * kAheadMicros), 1U);
  const size_t most = NextAheadChunks(100'000, 1);
  EXPECT_EQ(NextAheadChunks(most, 1), most);
}

}  // namespace
}  // namespace kvfs::journal
