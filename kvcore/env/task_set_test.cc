#include "kvcore/env/task_set.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "tests/support/step_env.h"

namespace kvfs::env {
namespace {

class TaskSetTest : public ::testing::Test {
 protected:
  // Work that appends `mark` to log_ when it starts.
  TaskSet::Work Logging(char mark) {
    return [this, mark] {
      log_ += mark;
      return SleepFor(&steps_, 0);
    };
  }

  testing::StepEnv steps_;
  TaskSet tasks_{&steps_};
  std::string log_;
};

TEST_F(TaskSetTest, DrainOfIdleSetDoesNotSuspend) { EXPECT_TRUE(tasks_.Drain().IsDone()); }

TEST_F(TaskSetTest, EveryDrainWaitsForStartedAndPostedTasks) {
  tasks_.Start(SleepFor(&steps_, 1000));
  tasks_.Post(Priority::kForeground, [this] { return SleepFor(&steps_, 2000); });
  steps_.RunReady();
  const Task<void> first = tasks_.Drain();
  const Task<void> second = tasks_.Drain();
  steps_.Advance(1999);
  EXPECT_FALSE(first.IsDone());
  EXPECT_FALSE(second.IsDone());
  steps_.Advance(1);
  EXPECT_TRUE(first.IsDone());
  EXPECT_TRUE(second.IsDone());
}

TEST_F(TaskSetTest, DrainWaitsForTaskStartedByRunningTask) {
  const auto parent = [this]() -> Task<void> {
    co_await SleepFor(&steps_, 1000);
    tasks_.Start(SleepFor(&steps_, 1000));
  };
  tasks_.Start(parent());
  steps_.Await(tasks_.Drain());
  EXPECT_EQ(steps_.MonotonicMicros(), 2000);
}

TEST_F(TaskSetTest, PostHonoursPriorityAndDelay) {
  tasks_.PostAfter(1000, Priority::kForeground, Logging('d'));
  tasks_.Post(Priority::kBackground, Logging('b'));
  tasks_.Post(Priority::kForeground, Logging('f'));
  EXPECT_EQ(log_, "");
  steps_.Advance(999);
  EXPECT_EQ(log_, "fb");
  steps_.Advance(1);
  EXPECT_EQ(log_, "fbd");
}

TEST_F(TaskSetTest, DrainCancelsPendingWorkButNotLaterWork) {
  tasks_.Start(SleepFor(&steps_, 1000));
  tasks_.Post(Priority::kForeground, Logging('a'));
  steps_.Await(tasks_.Drain());
  tasks_.Post(Priority::kForeground, Logging('b'));
  steps_.RunReady();
  EXPECT_EQ(log_, "b");
}

TEST_F(TaskSetTest, DrainCancelsWorkPostedByRunningTask) {
  int started = 0;
  const TaskSet::Work spawn = [&]() -> Task<void> {
    ++started;
    tasks_.Post(Priority::kForeground, spawn);
    co_await SleepFor(&steps_, 1000);
    tasks_.Post(Priority::kForeground, spawn);
  };
  tasks_.Post(Priority::kForeground, spawn);
  steps_.RunOne();
  ASSERT_EQ(started, 1);
  steps_.Await(tasks_.Drain());
  steps_.Advance(10'000);
  EXPECT_EQ(started, 1);
}

TEST_F(TaskSetTest, CapturesLiveUntilTheTaskEnds) {
  const auto captured = std::make_shared<int>();
  tasks_.Post(Priority::kForeground, [this, captured] { return SleepFor(&steps_, 1000); });
  steps_.Advance(999);
  EXPECT_EQ(captured.use_count(), 2);
  steps_.Await(tasks_.Drain());
  EXPECT_EQ(captured.use_count(), 1);
}

TEST_F(TaskSetTest, DestructorCancelsPendingWorkAndFreesItsCaptures) {
  const auto captured = std::make_shared<int>();
  {
    TaskSet tasks(&steps_);
    tasks.PostAfter(1000, Priority::kForeground, [this, captured] { return Logging('a')(); });
  }
  EXPECT_EQ(captured.use_count(), 1);
  steps_.Advance(1000);
  EXPECT_EQ(log_, "");
}

}  // namespace
}  // namespace kvfs::env
