#include "kvcore/env/stop_flag.h"

#include <gtest/gtest.h>

#include "tests/support/step_env.h"

namespace kvfs::env {
namespace {

class StopFlagTest : public ::testing::Test {
 protected:
  testing::StepEnv steps_;
  StopFlag stop_;
};

TEST_F(StopFlagTest, SleepLastsItsTime) {
  auto sleep = SleepUnless(&steps_, 5'000'000, &stop_);
  steps_.Advance(4'999'999);
  EXPECT_FALSE(sleep.IsDone());
  steps_.Advance(1);
  EXPECT_TRUE(steps_.Await(std::move(sleep)));
}

TEST_F(StopFlagTest, SetWakesAllSleepersAtOnce) {
  auto first = SleepUnless(&steps_, 5'000'000, &stop_);
  auto second = SleepUnless(&steps_, 9'000'000, &stop_);
  stop_.Set();
  steps_.Advance(0);
  ASSERT_TRUE(first.IsDone() && second.IsDone());
  EXPECT_FALSE(steps_.Await(std::move(first)));
  EXPECT_FALSE(steps_.Await(std::move(second)));
}

TEST_F(StopFlagTest, SleepAfterSetEndsAtOnce) {
  stop_.Set();
  auto sleep = SleepUnless(&steps_, 5'000'000, &stop_);
  ASSERT_TRUE(sleep.IsDone());
  EXPECT_FALSE(steps_.Await(std::move(sleep)));
}

}  // namespace
}  // namespace kvfs::env
