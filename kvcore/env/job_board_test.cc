#include "kvcore/env/job_board.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvfs::env {
namespace {

class JobBoardTest : public ::testing::Test, private Clock {
 protected:
  int64_t WallNanos() override { return now_micros_ * 1000; }
  int64_t MonotonicMicros() override { return now_micros_; }
  JobState State() const { return board_.List().at(0); }

  int64_t now_micros_ = 1'000'000;
  std::vector<std::string> log_;
  JobBoard board_{this, [this](JobHealth, const std::string& line) { log_.push_back(line); }};
  const Job job_{&board_, {"receive", "receive from"}, 2};
  const Status full_ = Status::NoSpace("full");
  const Status away_ = Status::Unavailable("away");
};

TEST_F(JobBoardTest, KeepsLastErrorLastProgressAndNextAttempt) {
  job_.Report(Status::Ok(), 0);
  now_micros_ = 5'000'000;
  job_.Report(full_, 2'000'000);
  EXPECT_EQ(State().health, JobHealth::kFailing);
  EXPECT_EQ(State().last_error_millis, 5000);
  EXPECT_EQ(State().next_attempt_millis, 7000);
  job_.ReportIdle();
  EXPECT_TRUE(board_.ListStuck().empty());
  EXPECT_EQ(State().last_error.code(), Code::kNoSpace);
  EXPECT_EQ(State().last_progress_millis, 1000);
  EXPECT_EQ(State().next_attempt_millis, 0);
}

TEST_F(JobBoardTest, LogsALastingFailureOnceAndItsEnd) {
  for (int attempt = 0; attempt < 5; ++attempt) {
    job_.Report(attempt % 2 == 0 ? full_ : away_, 0);
    now_micros_ += JobBoard::kLogAgainMicros;
  }
  job_.Report(Status::Ok(), 0);
  EXPECT_THAT(log_, ::testing::ElementsAre("cannot receive from node 2: full",
                                           "no longer stuck trying to receive from node 2"));
}

TEST_F(JobBoardTest, FlappingJobDoesNotFloodTheLog) {
  for (int round = 0; round < 100; ++round) {
    job_.Report(Status::Ok(), 0);
    job_.Report(full_, 0);
  }
  EXPECT_EQ(log_.size(), 2);
  now_micros_ += JobBoard::kLogAgainMicros;
  job_.Report(full_, 0);
  EXPECT_EQ(log_.back(), "cannot receive from node 2: full");
}

TEST_F(JobBoardTest, TransientErrorBlocksOnlyIfItLasts) {
  job_.Report(away_, 0);
  job_.Report(Status::Ok(), 0);
  now_micros_ += JobBoard::kBlockedAfterMicros;
  job_.Report(away_, 0);
  EXPECT_EQ(State().health, JobHealth::kOk);
  now_micros_ += JobBoard::kBlockedAfterMicros;
  job_.Report(away_, 0);
  EXPECT_EQ(State().health, JobHealth::kBlocked);
  EXPECT_THAT(log_, ::testing::ElementsAre("waiting to receive from node 2: away"));
}

TEST_F(JobBoardTest, LogsAPeersFailureOnce) {
  const JobState failing{.activity = "merge", .health = JobHealth::kFailing, .last_error = full_};
  for (int report = 0; report < 3; ++report) {
    board_.SetStuckOn(7, {failing});
    now_micros_ += JobBoard::kLogAgainMicros;
  }
  EXPECT_THAT(log_, ::testing::ElementsAre("node 7 cannot merge: full"));
  board_.SetStuckOn(7, {});
  EXPECT_TRUE(board_.StuckOn(7).empty());
}

TEST_F(JobBoardTest, ErrorThatNeedsAPersonOutranksOthers) {
  Status worst;
  for (const Status& outcome : {away_, full_, away_, Status::Ok()}) {
    KeepWorst(&worst, outcome);
  }
  EXPECT_EQ(worst.code(), Code::kNoSpace);
}

}  // namespace
}  // namespace kvfs::env
