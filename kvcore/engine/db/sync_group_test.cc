#include "kvcore/engine/db/sync_group.h"

#include <gtest/gtest.h>

#include <optional>

#include "kvcore/env/sim/sim_scheduler.h"

namespace kvfs::engine {
namespace {

// Whoever lingers meets whom `comes_` brings.
class Meeting final : public env::Scheduler {
 public:
  explicit Meeting(env::Scheduler* base) : base_(base) {}
  void Post(env::Priority priority, Work work) override { base_->Post(priority, std::move(work)); }
  TimerId PostAfter(int64_t micros, env::Priority priority, Work work) override {
    return base_->PostAfter(micros, priority, std::move(work));
  }
  bool Cancel(TimerId id) override { return base_->Cancel(id); }
  void Linger(std::unique_lock<std::mutex>* lock, std::condition_variable* /*come*/,
              int64_t /*micros*/) override {
    ++lingered_;
    if (comes_) {
      lock->unlock();
      comes_();
      lock->lock();
    }
  }

  int lingered_ = 0;
  std::function<void()> comes_;

 private:
  env::Scheduler* const base_;
};

// The work is done inline, so the only way for others to come meanwhile is from within it.
class SyncGroupTest : public ::testing::Test {
 protected:
  Result<uint64_t> Work() {
    ++rounds_;
    const uint64_t covered = written_;
    if (during_) {
      const auto during = std::exchange(during_, {});
      during();
    }
    if (!failure_.ok()) {
      return failure_;
    }
    return covered;
  }

  env::sim::SimScheduler scheduler_{1, false};
  int rounds_ = 0;
  uint64_t written_ = 0;
  Status failure_;
  std::function<void()> during_;
  std::vector<Task<Status>> followers_;
  Meeting meeting_{&scheduler_};
  SyncGroup group_{&meeting_, 50, [this] { return Work(); }};
};

TEST_F(SyncGroupTest, AlreadyDurableCostsNothing) {
  written_ = 5;
  EXPECT_TRUE(scheduler_.Run(group_.Sync(5)).ok());
  EXPECT_TRUE(scheduler_.Run(group_.Sync(4)).ok());
  EXPECT_EQ(rounds_, 1);
  group_.Advance(9);
  EXPECT_TRUE(scheduler_.Run(group_.Sync(9)).ok());
  EXPECT_EQ(rounds_, 1);
}

TEST_F(SyncGroupTest, FollowersShareALaterRound) {
  written_ = 1;
  during_ = [this] {
    followers_.push_back(group_.Sync(1));  // covered by the round under way
    written_ = 4;
    followers_.push_back(group_.Sync(2));  // these are not
    followers_.push_back(group_.Sync(3));
    followers_.push_back(group_.Sync(4));
  };
  Task<Status> leader = group_.Sync(1);
  EXPECT_TRUE(leader.IsDone());
  EXPECT_TRUE(leader.TakeValue().ok());
  for (Task<Status>& follower : followers_) {
    EXPECT_FALSE(follower.IsDone());
  }
  scheduler_.RunUntilIdle();
  for (Task<Status>& follower : followers_) {
    ASSERT_TRUE(follower.IsDone());
    EXPECT_TRUE(follower.TakeValue().ok());
  }
  EXPECT_EQ(rounds_, 2);
  EXPECT_EQ(group_.SyncedPosition(), 4u);
}

// The next round does not wait until those of the last one have been woken, and the one after it
// needs nobody to be woken at all.
TEST_F(SyncGroupTest, RoundsFollowEachOtherWhileSomebodyWaits) {
  written_ = 1;
  during_ = [this] {
    followers_.push_back(group_.Sync(1));
    written_ = 2;
    followers_.push_back(group_.Sync(2));
    during_ = [this] {
      written_ = 3;
      followers_.push_back(group_.Sync(3));
    };
  };
  EXPECT_TRUE(group_.Sync(1).IsDone());
  EXPECT_EQ(rounds_, 1);
  int tasks = 1;
  (void)scheduler_.RunUntil([&tasks] { return tasks-- == 0; }, 0);
  EXPECT_EQ(rounds_, 3);
  EXPECT_EQ(group_.SyncedPosition(), 3u);
  EXPECT_FALSE(followers_[0].IsDone());
  scheduler_.RunUntilIdle();
  for (Task<Status>& follower : followers_) {
    ASSERT_TRUE(follower.IsDone());
    EXPECT_TRUE(follower.TakeValue().ok());
  }
  EXPECT_EQ(rounds_, 3);
}

TEST_F(SyncGroupTest, WhoTookPartLatelyIsWaitedForOnce) {
  written_ = 1;
  during_ = [this] { followers_.push_back(group_.Sync(1)); };
  EXPECT_TRUE(scheduler_.Run(group_.Sync(1)).ok());
  EXPECT_EQ(meeting_.lingered_, 0) << "nobody was known";

  written_ = 2;
  meeting_.comes_ = [this] {
    written_ = 3;
    followers_.push_back(group_.Sync(3));
  };
  EXPECT_TRUE(scheduler_.Run(group_.Sync(2)).ok());
  scheduler_.RunUntilIdle();
  EXPECT_EQ(meeting_.lingered_, 1);
  EXPECT_EQ(rounds_, 2) << "one for both";
  EXPECT_TRUE(followers_.back().IsDone());

  meeting_.comes_ = {};
  for (written_ = 4; written_ <= 6; ++written_) {
    EXPECT_TRUE(scheduler_.Run(group_.Sync(written_)).ok());
  }
  EXPECT_EQ(meeting_.lingered_, 2) << "the other has gone";
}

TEST_F(SyncGroupTest, AFailureOfALaterRoundIsToldToo) {
  written_ = 1;
  during_ = [this] {
    written_ = 2;
    followers_.push_back(group_.Sync(2));
    during_ = [this] {
      failure_ = Status::IoError("gone");
      written_ = 3;
      followers_.push_back(group_.Sync(3));
    };
  };
  EXPECT_TRUE(scheduler_.Run(group_.Sync(1)).ok());
  scheduler_.RunUntilIdle();
  for (Task<Status>& follower : followers_) {
    ASSERT_TRUE(follower.IsDone());
    EXPECT_EQ(follower.TakeValue().code(), Code::kIoError);
  }
  EXPECT_EQ(rounds_, 2);
  EXPECT_EQ(group_.SyncedPosition(), 1u);
}

TEST_F(SyncGroupTest, AFailureIsToldToAllWhoWait) {
  written_ = 1;
  failure_ = Status::IoError("gone");
  during_ = [this] {
    followers_.push_back(group_.Sync(1));
    followers_.push_back(group_.Sync(1));
  };
  EXPECT_EQ(scheduler_.Run(group_.Sync(1)).code(), Code::kIoError);
  scheduler_.RunUntilIdle();
  for (Task<Status>& follower : followers_) {
    ASSERT_TRUE(follower.IsDone());
    EXPECT_EQ(follower.TakeValue().code(), Code::kIoError);
  }
  EXPECT_EQ(group_.SyncedPosition(), 0u);
}

}  // namespace
}  // namespace kvfs::engine
