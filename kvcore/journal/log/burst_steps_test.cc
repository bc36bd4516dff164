#include "kvcore/journal/log/burst_steps.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>

namespace kvfs::journal {
namespace {

constexpr Step kTar{.id = 7};
constexpr Step kLogger{.id = 8};

std::array<uint64_t, 1> Only(uint64_t ino) { return {ino}; }

TEST(BurstSteps, RunningStepsShareABurstAndOnlyTheSmallerListsItsInodes) {
  BurstSteps steps;
  steps.Add(kTar, Only(1));
  EXPECT_TRUE(steps.NeedsSealBefore(kLogger, Only(9)));
  steps.Add(kLogger, Only(9));
  EXPECT_FALSE(steps.NeedsSealBefore(kTar, Only(2)));
  steps.Add(kTar, Only(2));
  pb::Record record;
  steps.DescribeSeal(&record);
  replication::TreeChange change;
  ReadSteps(record, &change);
  EXPECT_EQ(change.step.id, kTar.id);
  ASSERT_EQ(change.shares.size(), 1U);
  EXPECT_EQ(change.shares[0].step.id, kLogger.id);
  EXPECT_THAT(change.shares[0].inodes, testing::ElementsAre(9));
}

TEST(BurstSteps, StepsThatTakeTurnsAtAFileCostOneSeal) {
  BurstSteps steps;
  steps.Add(kLogger, Only(9));
  steps.Add(kTar, Only(1));
  EXPECT_TRUE(steps.NeedsSealBefore(kLogger, Only(1)));
  steps.Clear([](uint64_t) { return false; });
  steps.Add(kLogger, Only(1));
  EXPECT_FALSE(steps.NeedsSealBefore(kTar, Only(1)));
  steps.Add(kTar, Only(1));
  pb::Record record;
  steps.DescribeSeal(&record);
  EXPECT_EQ(record.shares_size(), 2);
}

TEST(BurstSteps, HeldFileKeepsItsStepForTheRelease) {
  BurstSteps steps;
  steps.Add(kTar, Only(1));
  steps.Clear([](uint64_t ino) { return ino == 1; });
  pb::Record record;
  steps.DescribeRelease(1, &record);
  EXPECT_EQ(record.step().id(), kTar.id);
}

}  // namespace
}  // namespace kvfs::journal
