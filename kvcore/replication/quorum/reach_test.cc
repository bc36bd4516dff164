#include "kvcore/replication/quorum/reach.h"

#include <gtest/gtest.h>

namespace kvfs::replication {
namespace {

constexpr int64_t kMillis = 1000;
constexpr env::NodeId kSelf = 1;
const std::vector<env::NodeId> kReplicas = {1, 2, 3};

class ReachTest : public ::testing::Test {
 protected:
  bool IsWithout(int64_t at_millis) {
    return reach_.IsWithout(7, kReplicas, kSelf, at_millis * kMillis);
  }
  bool Asked(std::set<env::NodeId> sound, int64_t at_millis) {
    return reach_.Asked(7, kReplicas, kSelf, sound, (at_millis - 1) * kMillis, at_millis * kMillis);
  }

  std::map<env::NodeId, PeerHealth> health_;
  Reach reach_{{.degrade_after_micros = 1'500'000, .retry_micros = 500'000},
               [this](env::NodeId node) { return health_[node]; }};
};

TEST_F(ReachTest, MajorityIsLostOnlyWhenEnoughHomesAreUnreachable) {
  health_[2].is_unreachable = true;
  EXPECT_FALSE(IsWithout(2000));  // with the third there is a majority
  health_[3].silent_since = 1000 * kMillis;
  EXPECT_FALSE(IsWithout(2000));
  health_[3].is_unreachable = true;
  EXPECT_TRUE(IsWithout(2600));  // without a question about this partition
  health_[3] = {};
  EXPECT_FALSE(IsWithout(2700));
}

TEST_F(ReachTest, TimeWithoutMajorityCountsFromTheLastHomeThatFellSilent) {
  health_[2].silent_since = 0;
  health_[3].silent_since = 400 * kMillis;
  EXPECT_FALSE(Asked({}, 1000));
  EXPECT_FALSE(IsWithout(1800));
  EXPECT_TRUE(IsWithout(1900));
  EXPECT_FALSE(IsWithout(60'000));  // too old to count
}

TEST_F(ReachTest, HomesThatAnswerButCannotDoNotCount) {
  EXPECT_FALSE(Asked({}, 1000));  // suspect, both
  EXPECT_FALSE(IsWithout(1000));
  EXPECT_FALSE(Asked({}, 2600));
  EXPECT_TRUE(IsWithout(2600));
  EXPECT_FALSE(reach_.IsDue(7, 2700 * kMillis));
  EXPECT_TRUE(reach_.IsDue(7, 3100 * kMillis));
  EXPECT_TRUE(Asked({3}, 3200));
  EXPECT_FALSE(IsWithout(3200));
}

}  // namespace
}  // namespace kvfs::replication
