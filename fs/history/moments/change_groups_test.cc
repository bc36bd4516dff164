#include "fs/history/moments/change_groups.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <iterator>
#include <vector>

namespace kvfs::fs::moments {
namespace {

using Groups = std::vector<std::vector<size_t>>;

ChangeTime ChangeAt(int64_t millis, uint64_t author = 0, int64_t tag = 1) {
  return {.author = author, .tag = tag, .begin = millis * 1000, .end = millis * 1000};
}

TEST(ChangeGroups, PauseOfTwoSecondsEndsAGroup) {
  const std::vector changes{ChangeAt(0), ChangeAt(1999), ChangeAt(3999)};
  EXPECT_EQ(GroupChanges(changes, {}), (Groups{{2}, {0, 1}}));
}

TEST(ChangeGroups, OtherMachineNeitherJoinsNorBridgesAGroup) {
  const std::vector changes{ChangeAt(0), ChangeAt(500, 7), ChangeAt(1000), ChangeAt(2400, 7),
                            ChangeAt(3500)};
  EXPECT_EQ(GroupChanges(changes, {}), (Groups{{4}, {1, 3}, {0, 2}}));
}

TEST(ChangeGroups, OtherMachinesPauseCountsAlthoughItsChangesArriveTogether) {
  AuthorPauses pauses;
  std::vector<ChangeTime> changes;
  for (const int64_t made_millis : {5000, 6999, 8998, 10'998, 11'000}) {
    changes.push_back(ChangeAt(std::ssize(changes), 7));
    changes.back().resumed_at = pauses.ResumedAt(7, made_millis * 1000);
    pauses.NoteChange(7, made_millis * 1000);
    pauses.NoteChange(8, 0);
  }
  EXPECT_EQ(GroupChanges(changes, {}), (Groups{{3, 4}, {0, 1, 2}}));
}

TEST(ChangeGroups, LongWriteIsNoPause) {
  std::vector changes{ChangeAt(0), ChangeAt(100), ChangeAt(8500)};
  changes[0].end = 8'000'000;
  EXPECT_EQ(GroupChanges(changes, {}), (Groups{{0, 1, 2}}));
}

TEST(ChangeGroups, RewindEndsOnlyTheOwnGroup) {
  const std::vector changes{ChangeAt(0, 0, 1), ChangeAt(1, 7, 1), ChangeAt(2, 0, 5),
                            ChangeAt(3, 7, 5), ChangeAt(4, 0, 6)};
  const std::vector<int64_t> marks{5};
  EXPECT_EQ(GroupChanges(changes, marks), (Groups{{2, 4}, {1, 3}, {0}}));
}

TEST(ChangeGroups, ChangeAfterTheClockWasSetBackIsTheNewest) {
  const std::vector changes{ChangeAt(90'000, 0, 1), ChangeAt(0, 0, 2)};
  EXPECT_EQ(GroupChanges(changes, {}), (Groups{{1}, {0}}));
}

}  // namespace
}  // namespace kvfs::fs::moments
