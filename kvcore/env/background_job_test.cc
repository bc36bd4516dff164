#include "kvcore/env/background_job.h"

#include <gtest/gtest.h>

#include "tests/support/step_env.h"

namespace kvfs::env {
namespace {

class BackgroundJobTest : public ::testing::Test {
 protected:
  static constexpr int64_t kPause = 1'000'000;

  void Make(BackgroundJob::Begin begin, std::function<int64_t()> idle_micros = {}) {
    job_.emplace(&steps_, &board_,
                 BackgroundJob::Spec{.kind = {"test", "test"},
                                     .pass = [this] { return Pass(); },
                                     .pause_micros = kPause,
                                     .idle_micros = std::move(idle_micros),
                                     .begin = begin});
  }
  Task<PassResult> Pass() {
    ++passes_;
    EXPECT_FALSE(std::exchange(is_running_, true));
    (void)co_await job_->Sleep(pass_micros_);
    is_running_ = false;
    co_return end_;
  }
  // Returns how many passes begin within `micros`.
  int PassesIn(int64_t micros) {
    const int before = passes_;
    steps_.Advance(micros);
    return passes_ - before;
  }
  void BecomeIdle() {
    board_.scheduler()->AllowIdle();
    steps_.Advance(JobScheduler::kActiveMicros + 2 * kPause);
  }
  void TearDown() override { steps_.Await(job_->Stop()); }

  testing::StepEnv steps_;
  JobBoard board_{&steps_, {}};
  Signal signal_{&steps_, &steps_};
  std::optional<BackgroundJob> job_;
  int64_t pass_micros_ = 0;
  PassResult end_ = PassEnd::kChecked;
  int passes_ = 0;
  bool is_running_ = false;
};

TEST_F(BackgroundJobTest, PausesBetweenPasses) {
  Make(BackgroundJob::Begin::kAfterPause);
  job_->RunNow();
  EXPECT_EQ(PassesIn(5 * kPause), 0);
  job_->Start();
  EXPECT_EQ(PassesIn(kPause - 1), 0);
  EXPECT_EQ(PassesIn(2 * kPause + 1), 3);
}

TEST_F(BackgroundJobTest, RestsWhileTheProcessIsIdle) {
  Make(BackgroundJob::Begin::kAfterPause);
  job_->Start();
  BecomeIdle();
  EXPECT_EQ(PassesIn(10'000 * kPause), 0);
  job_->RunNow();
  EXPECT_EQ(PassesIn(10'000 * kPause), 1);
  Wake(&board_);
  EXPECT_EQ(PassesIn(0), 1);
}

TEST_F(BackgroundJobTest, RestEndsAtItsLimit) {
  Make(BackgroundJob::Begin::kAfterPause, [] { return 9 * kPause; });
  job_->Start();
  BecomeIdle();
  EXPECT_EQ(PassesIn(100 * kPause), 10);
}

TEST_F(BackgroundJobTest, FailedPassIsReportedAndRepeatedEverMoreRarely) {
  Make(BackgroundJob::Begin::kAfterPause);
  end_ = Status::Unavailable("no majority");
  job_->Start();
  BecomeIdle();
  EXPECT_NEAR(PassesIn(1000 * kPause), 8, 2);
  ASSERT_EQ(board_.ListStuck().size(), 1U);
  end_ = PassEnd::kNoWork;
  EXPECT_EQ(PassesIn(10'000 * kPause), 1);
  EXPECT_TRUE(board_.ListStuck().empty());
}

TEST_F(BackgroundJobTest, WorkKeepsTheProcessActive) {
  Make(BackgroundJob::Begin::kAfterPause);
  end_ = PassEnd::kWorked;
  job_->Start();
  BecomeIdle();
  EXPECT_EQ(PassesIn(100 * kPause), 100);
}

TEST_F(BackgroundJobTest, RequestsDuringAPassGetOneMore) {
  Make(BackgroundJob::Begin::kOnRequest);
  pass_micros_ = 10;
  job_->RunNow();
  EXPECT_EQ(PassesIn(5), 1);
  job_->RunNow();
  job_->RunNow();
  EXPECT_EQ(PassesIn(100 * kPause), 1);
}

TEST_F(BackgroundJobTest, AnyLaterPassServesADelayedRequest) {
  Make(BackgroundJob::Begin::kOnRequest);
  job_->RunIn(100);
  job_->RunIn(10);
  job_->RunIn(50);
  EXPECT_EQ(PassesIn(9), 0);
  EXPECT_EQ(PassesIn(1), 1);
  EXPECT_EQ(PassesIn(kPause), 0);
  job_->RunIn(100);
  job_->RunNow();
  EXPECT_EQ(PassesIn(0), 1);
  job_->RunIn(10);
  EXPECT_EQ(PassesIn(10), 1);
  EXPECT_EQ(PassesIn(kPause), 0);
}

TEST_F(BackgroundJobTest, WaitsForItsConditions) {
  bool is_due = false;
  bool is_urgent = false;
  job_.emplace(&steps_, &board_,
               BackgroundJob::Spec{.kind = {"test", "test"},
                                   .pass = [this] { return Pass(); },
                                   .pause_micros = kPause,
                                   .signal = &signal_,
                                   .ends_pause = [&] { return std::exchange(is_urgent, false); },
                                   .is_due = [&] { return is_due; }});
  job_->Start();
  EXPECT_EQ(PassesIn(100 * kPause), 0);
  is_due = true;
  signal_.Notify();
  EXPECT_EQ(PassesIn(kPause / 2), 1);
  is_urgent = true;
  signal_.Notify();
  EXPECT_EQ(PassesIn(0), 1);
  is_due = false;
  EXPECT_EQ(PassesIn(100 * kPause), 0);
  job_->RunNow();
  EXPECT_EQ(PassesIn(0), 1);
  signal_.Close();
  EXPECT_EQ(PassesIn(100 * kPause), 0);
}

TEST_F(BackgroundJobTest, StartDuringTheLastPassIsNotLost) {
  Make(BackgroundJob::Begin::kAtOnce);
  end_ = PassEnd::kFinished;
  pass_micros_ = 10;
  job_->Start();
  EXPECT_EQ(passes_, 1);
  job_->Start();
  EXPECT_EQ(PassesIn(100 * kPause), 1);
}

TEST_F(BackgroundJobTest, StopEndsTheRunningPassAndReportsNothing) {
  Make(BackgroundJob::Begin::kAtOnce);
  end_ = Status::IoError("interrupted");
  pass_micros_ = 100 * kPause;
  job_->Start();
  auto stopped = job_->Stop();
  steps_.Advance(0);
  EXPECT_TRUE(stopped.IsDone());
  EXPECT_TRUE(board_.List().empty());
  job_->RunNow();
  EXPECT_EQ(PassesIn(1000 * kPause), 0);
}

}  // namespace
}  // namespace kvfs::env
