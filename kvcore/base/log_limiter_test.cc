#include "kvcore/base/log_limiter.h"

#include <gtest/gtest.h>

namespace kvfs {
namespace {

TEST(LogLimiter, AllowsEachSubjectOncePerInterval) {
  LogLimiter limiter;
  EXPECT_TRUE(limiter.Allow("a", 0));
  EXPECT_TRUE(limiter.Allow("b", 1));
  EXPECT_FALSE(limiter.Allow("a", LogLimiter::kIntervalMicros - 1));
  EXPECT_TRUE(limiter.Allow("a", LogLimiter::kIntervalMicros));
}

TEST(LogLimiter, BoundsTheNumberOfSubjects) {
  LogLimiter limiter;
  for (size_t i = 0; i < LogLimiter::kMaxSubjects; ++i) {
    EXPECT_TRUE(limiter.Allow(std::to_string(i), 0));
  }
  EXPECT_FALSE(limiter.Allow("one more", 0));
  EXPECT_TRUE(limiter.Allow("one more", LogLimiter::kIntervalMicros));
}

}  // namespace
}  // namespace kvfs
