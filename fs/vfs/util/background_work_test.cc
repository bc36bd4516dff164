#include "fs/vfs/util/background_work.h"

#include <gtest/gtest.h>

#include "kvcore/env/task_set.h"
#include "tests/support/step_env.h"

namespace kvfs::fs {
namespace {

TEST(BackgroundWorkTest, DrainForgetsWhatThePostedPosts) {
  testing::StepEnv steps;
  BackgroundWork background(&steps);
  int begun = 0;
  // Begins another before it ends, and that one another.
  const std::function<Task<void>()> breed = [&]() -> Task<void> {
    ++begun;
    background.Post(env::Priority::kForeground, breed);
    co_await env::SleepFor(&steps, 1000);
    background.Post(env::Priority::kForeground, breed);
  };
  background.Post(env::Priority::kForeground, breed);
  steps.RunOne();
  ASSERT_EQ(begun, 1);
  steps.Await(background.Drain());
  const int drained = begun;
  steps.Advance(10'000);
  EXPECT_EQ(begun, drained);
}

}  // namespace
}  // namespace kvfs::fs
