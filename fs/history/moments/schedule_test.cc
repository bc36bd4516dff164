#include "fs/history/moments/schedule.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "fs/history/entries/thinning.h"

namespace kvfs::fs::moments {
namespace {

using history::kDay;
using history::kHour;
using history::kSecond;

pb::Moment MomentOf(int64_t since, int64_t until) {
  pb::Moment moment;
  moment.set_tag(until);
  moment.set_since(since);
  moment.set_wall_since(since);
  moment.set_until(until);
  return moment;
}

void ThinInPlace(std::vector<pb::Moment>* moments, int64_t now, int64_t keep_micros) {
  std::vector<int64_t> dropped = Thin(*moments, now, keep_micros);
  std::ranges::sort(dropped);
  std::erase_if(*moments, [&](const pb::Moment& one) {
    return std::ranges::binary_search(dropped, one.tag());
  });
}

TEST(MomentSchedule, WeekOfACommitEachSecondIsBoundedAndHasNoGap) {
  std::vector<pb::Moment> moments;
  int64_t now = 0;
  while (now < 8 * kDay) {
    moments.push_back(MomentOf(now, now + kSecond));
    now += kSecond;
    if (now % history::kThinnedPeriod == 0) {
      ThinInPlace(&moments, now, 7 * kDay);
    }
  }
  EXPECT_LE(moments.size(), 3600U + 2 * (23 * 6 + 6 * 24));
  EXPECT_LE(moments.front().since(), now - 7 * kDay);
  for (size_t i = 1; i < moments.size(); ++i) {
    EXPECT_LE(moments[i].since() - moments[i - 1].until(),
              history::AllowedGap(now - moments[i].since()));
  }
}

TEST(MomentSchedule, ProtectedMomentOutlastsThinningButNotThePeriod) {
  std::vector<pb::Moment> moments;
  for (int64_t at = 0; at < 5 * kSecond; at += kSecond) {
    moments.push_back(MomentOf(at, at + kSecond));
  }
  moments[1].set_is_protected(true);
  EXPECT_EQ(Thin(moments, 2 * kHour, kDay), std::vector{moments[2].tag()});
  EXPECT_EQ(Thin(moments, 2 * kDay, kDay).size(), 4U);
}

TEST(MomentSchedule, PrintedMarkNamesItsMomentWhateverTheClockDid) {
  std::vector<pb::Moment> moments{MomentOf(0, kHour), MomentOf(kHour, 2 * kHour)};
  EXPECT_EQ(ChooseMoment(moments, kHour - 1, 2 * kHour, 2 * kHour), 0U);
  EXPECT_EQ(ChooseMoment(moments, kHour + 5, 2 * kHour, 2 * kHour), 1U);
  moments[0].set_wall_mark(kHour + 5);
  EXPECT_EQ(ChooseMoment(moments, kHour + 5, 2 * kHour, 2 * kHour), 0U);
}

TEST(MomentSchedule, OfStatesThatBeganTogetherTheLastCounts) {
  const std::vector<pb::Moment> moments{MomentOf(kSecond, kSecond), MomentOf(kSecond, kHour)};
  EXPECT_EQ(ChooseMoment(moments, 2 * kSecond, kHour, kHour), 1U);
}

TEST(MomentSchedule, MomentOfAClockThatWasAheadIsDatedByItsAge) {
  pb::Moment moment = MomentOf(kHour, 2 * kHour);
  moment.set_wall_since(30 * kDay);
  EXPECT_EQ(WallSince(moment, 3 * kHour, kDay), kDay - 2 * kHour);
}

}  // namespace
}  // namespace kvfs::fs::moments
