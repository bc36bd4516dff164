#include <gtest/gtest.h>

#include "kvcore/replication/coordinator/replica_round.h"

namespace kvfs::replication {
namespace {

TEST(ReplicaRound, IsCutOffOnlyIfNoReplicaThatAnswersHasAMajority) {
  ReplicaRound round;
  round.Begin({1, 2, 3, 4});
  round.Note(round.Next(), Setback::kNoAnswer);
  EXPECT_FALSE(round.is_cut_off());
  round.Note(round.Next(), Setback::kNoMajority);
  EXPECT_TRUE(round.is_cut_off() && round.should_probe());
  round.SkipUnreachable({1, 3});
  ASSERT_EQ(round.Next(), 4U);
  round.Note(4, Setback::kDeclined);
  EXPECT_TRUE(round.is_over());
  EXPECT_FALSE(round.is_cut_off());
}

TEST(ReplicaRound, StaysWithTheFirstReplicaAfterAContendedRound) {
  ReplicaRound round;
  std::vector<env::NodeId> asked;
  for (int i = 0; i < 2; ++i) {
    for (round.Begin({1, 2}); !round.is_over(); round.StayIfContended()) {
      round.Note(asked.emplace_back(round.Next()), Setback::kDeclined);
    }
  }
  EXPECT_EQ(asked, (std::vector<env::NodeId>{1, 2, 1, 1, 1, 1, 2}));
}

}  // namespace
}  // namespace kvfs::replication
