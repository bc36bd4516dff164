// Raising the feature level of five simulated nodes that were created at the base level.
#include <gtest/gtest.h>

#include "kvcore/node/sim_nodes_test_support.h"
#include "kvcore/ring/forced_layout.h"
#include "kvcore/ring/plan.h"

namespace kvfs::node {
namespace {

class FeatureLevelTest : public ::testing::Test {
 protected:
  static constexpr size_t kNodeCount = 5;

  FeatureLevelTest() { Settle(); }

  void Settle() { cluster_.world().RunFor(30'000'000); }
  void Restart(size_t node, FeatureLevel max_level) {
    cluster_.Kill(node);
    max_levels_[node] = max_level;
    cluster_.Start(node);
    Settle();
  }
  void InstallOnFirst(size_t count) {
    for (size_t node = 0; node < count; ++node) {
      Restart(node, 3);
    }
  }
  void Upgrade() { ASSERT_TRUE(cluster_.Run(cluster_.node(0)->features()->Upgrade()).ok()); }
  FeatureLevel LevelOf(size_t node) { return cluster_.node(node)->features()->table().level; }
  FeatureLevel StoreLevelOf(size_t node) {
    return LoadIdentity(cluster_.node(node)->store())->feature_level;
  }
  Code Call(size_t from, size_t to, replication::Method method) {
    return cluster_.Run(cluster_.node(from)->peers()->Call(to + 1, method, {}, 1'000'000))
        .status()
        .code();
  }

  env::NodeId founder_ = 0;  // starts as the only member of its layout
  std::vector<FeatureLevel> max_levels_ = std::vector<FeatureLevel>(kNodeCount, 2);
  test::SimNodes cluster_{
      7, kNodeCount, true, false, 0, 1, [this](ClusterNodeOptions* options) {
        options->features.program.max_level = max_levels_[options->self - 1];
        if (options->self == founder_) {
          const auto alone = test::Must(client::LayoutPlacement::Of(
              std::vector<ring::Member>{{.node = founder_}}, 3, options->partition_bits));
          options->layouts =
              std::make_shared<ring::RingView>(std::make_shared<ring::Layout>(alone.layout()));
        }
      }};
};

TEST(NewClusterTest, StartsAtTheNewestFeatureLevelAndThenExchangesNothing) {
  int exchanges = 0;
  test::SimNodes cluster(7, 3, true, false, 0, 1, [&](ClusterNodeOptions* options) {
    options->on_request = [&](const ServedRequest& served) {
      exchanges += served.method == replication::Method::kFeatures ? 1 : 0;
    };
  });
  cluster.world().RunFor(30'000'000);
  for (size_t node = 0; node < 3; ++node) {
    EXPECT_EQ(cluster.node(node)->features()->table().level, replication::kNewestFeatureLevel);
  }
  EXPECT_GT(std::exchange(exchanges, 0), 0);
  cluster.world().RunFor(300'000'000);
  EXPECT_EQ(exchanges, 0);
}

TEST_F(FeatureLevelTest, StaysUntilUpgradeAlthoughEveryDiskIsReplaced) {
  for (size_t node = 0; node < kNodeCount; ++node) {
    cluster_.LoseDisk(node);
    Restart(node, 3);
  }
  for (size_t node = 0; node < kNodeCount; ++node) {
    EXPECT_EQ(LevelOf(node), 2);
    EXPECT_EQ(StoreLevelOf(node), 2);
  }
  Upgrade();
  for (size_t node = 0; node < kNodeCount; ++node) {
    EXPECT_EQ(LevelOf(node), 3);
    EXPECT_EQ(StoreLevelOf(node), 3);
  }
}

TEST_F(FeatureLevelTest, NamesakeClusterDoesNotRaiseTheLevel) {
  InstallOnFirst(1);
  founder_ = 5;
  cluster_.LoseDisk(4);
  Restart(4, 3);
  EXPECT_EQ(Call(0, 4, replication::Method::kMembers), Code::kOk);
  Settle();
  EXPECT_EQ(LevelOf(4), 3);
  EXPECT_EQ(LevelOf(0), 2);
}

TEST_F(FeatureLevelTest, RisesAlthoughOnlyTwoOfFiveAreEverOnTogether) {
  for (size_t node = 1; node < kNodeCount; ++node) {
    cluster_.Kill(node);
  }
  Restart(0, 3);
  Upgrade();
  for (size_t node = 1; node < kNodeCount; ++node) {
    EXPECT_EQ(LevelOf(node - 1), 2);
    Restart(node, 3);
    cluster_.CutPower(node - 1);
  }
  EXPECT_EQ(LevelOf(4), 3);
  Restart(0, 3);
  EXPECT_EQ(LevelOf(0), 3);
}

TEST_F(FeatureLevelTest, ConsentThatWasSentSurvivesAPowerCut) {
  InstallOnFirst(2);
  Upgrade();
  cluster_.CutPower(0);
  cluster_.CutPower(1);
  (void)cluster_.world().bus().Partition({2});
  Restart(1, 3);
  EXPECT_EQ(StoreLevelOf(1), 3);
}

TEST_F(FeatureLevelTest, WaitsForAnOlderMemberUntilThatIsRemoved) {
  InstallOnFirst(4);
  Upgrade();
  Settle();
  EXPECT_EQ(LevelOf(0), 2);
  EXPECT_EQ(Call(4, 0, replication::Method::kMembers), Code::kOk);
  const std::vector<ring::Change> leave{
      {.kind = ring::Change::Kind::kLeave, .member = {.node = 5}}};
  const auto plan = test::Must(ring::PlanChange(cluster_.node(0)->layouts()->newest(), leave));
  ASSERT_TRUE(
      cluster_.Run(cluster_.node(0)->ProposeLayout(std::make_shared<ring::Layout>(plan.next)))
          .ok());
  Settle();
  EXPECT_EQ(LevelOf(0), 3);
}

TEST_F(FeatureLevelTest, OlderProgramOnANewDiskNeitherCallsNorIsCalled) {
  InstallOnFirst(kNodeCount);
  Upgrade();
  cluster_.LoseDisk(4);
  Restart(4, 2);
  EXPECT_EQ(Call(4, 0, replication::Method::kMembers), Code::kInvalidArgument);
  EXPECT_EQ(Call(0, 4, replication::Method::kMembers), Code::kInvalidArgument);
  Restart(4, 3);
  EXPECT_EQ(StoreLevelOf(4), 3);
  EXPECT_TRUE(cluster_.AllSound());
}

TEST_F(FeatureLevelTest, RequiredLevelReachesTheMembersThatKnowItAndRefusesTheOthers) {
  InstallOnFirst(4);
  ASSERT_TRUE(cluster_.node(0)->features()->Require(3).ok());
  EXPECT_EQ(Call(0, 1, replication::Method::kMembers), Code::kOk);
  EXPECT_EQ(Call(0, 4, replication::Method::kMembers), Code::kOutcomeUnknown);
  EXPECT_EQ(Call(0, 4, replication::Method::kMembers), Code::kInvalidArgument);
  Settle();
  EXPECT_EQ(StoreLevelOf(1), 3);
  EXPECT_EQ(StoreLevelOf(4), 2);
  const FeatureKeeper& keeper = *cluster_.node(0)->features();
  EXPECT_EQ(keeper.table().Awaited(keeper.Members()), std::set<env::NodeId>{5});
}

TEST_F(FeatureLevelTest, ForcedLayoutKeepsTheLevel) {
  InstallOnFirst(kNodeCount);
  Upgrade();
  for (const size_t node : {2, 3, 4}) {
    cluster_.Kill(node);
  }
  const auto forced = test::Must(ring::ForceLayout(*cluster_.node(0)->layouts(), {3, 4, 5}));
  ASSERT_TRUE(
      cluster_
          .Run(cluster_.node(0)->layout_keeper()->Impose(std::make_shared<ring::Layout>(forced)))
          .ok());
  Restart(0, 3);
  EXPECT_EQ(LevelOf(0), 3);
}

TEST_F(FeatureLevelTest, StoreOfAnUnknownLevelIsRefused) {
  const auto raise = [](Identity* identity) {
    identity->feature_level = replication::kNewestFeatureLevel + 1;
  };
  ASSERT_TRUE(cluster_.node(0)->UpdateIdentity(raise).ok());
  EXPECT_EQ(LoadIdentity(cluster_.node(0)->store()).status().code(), Code::kInvalidArgument);
}

}  // namespace
}  // namespace kvfs::node
