#include "kvcore/ring/forced_layout.h"

#include <gtest/gtest.h>

#include "kvcore/ring/compute_layout.h"
#include "kvcore/ring/plan.h"

namespace kvfs::ring {
namespace {

// Nodes 1 to `east` are in one datacentre, and the next `west` in another.
RingView MakeView(NodeId east, NodeId west) {
  LayoutSpec spec{.datacentres = {{"east", 3}, {"west", 3}}};
  for (NodeId node = 1; node <= east + west; ++node) {
    spec.members.push_back({.node = node, .datacentre = node <= east ? "east" : "west"});
  }
  return RingView(std::make_shared<const Layout>(*ComputeLayout(spec, nullptr)));
}

TEST(ForcedLayout, EverySurvivorKeepsItsPartitions) {
  const RingView view = MakeView(6, 4);
  for (uint32_t mask = 0; mask + 1 < 1U << 10; mask += 7) {
    std::set<NodeId> lost;
    for (NodeId node = 1; node <= 10; ++node) {
      if ((mask >> (node - 1) & 1) != 0) {
        lost.insert(node);
      }
    }
    const auto forced = DecodeLayout(Encode(*ForceLayout(view, lost)));
    ASSERT_TRUE(forced.ok()) << forced.status().ToString();
    EXPECT_EQ(GenerationOf(*forced), 1U);
    EXPECT_EQ(forced->members().size(), 10 - lost.size());
    for (uint32_t partition = 0; partition < forced->partition_count(); ++partition) {
      for (const NodeId node : view.PreferenceList(partition)) {
        ASSERT_EQ(forced->Keeps(node, partition), !lost.contains(node));
      }
    }
  }
}

TEST(ForcedLayout, EstimatesWhatIsLost) {
  EXPECT_FALSE(EstimateLoss(MakeView(3, 0), {3}).needs_force);
  const LossEstimate majority = EstimateLoss(MakeView(3, 0), {2, 3});
  EXPECT_TRUE(majority.needs_force);
  EXPECT_EQ(majority.at_risk, 256U);
  // Every majority of two equal sites has a replica in each.
  const LossEstimate site = EstimateLoss(MakeView(3, 3), {4, 5, 6});
  EXPECT_TRUE(site.needs_force);
  EXPECT_EQ(site.at_risk + site.gone, 0U);
  EXPECT_GT(EstimateLoss(MakeView(5, 0), {1, 2, 3, 4}).gone, 0U);
  EXPECT_FALSE(ForceLayout(MakeView(2, 0), {1, 2}).ok());
}

TEST(ForcedLayout, ReplicaThatCannotRecoverWithoutALostOneNeedsForce) {
  const RecoveringReplicas recovering{{7, {2}}};
  const LossEstimate loss = EstimateLoss(MakeView(3, 0), {3}, recovering);
  EXPECT_TRUE(loss.needs_force);
  EXPECT_EQ(loss.at_risk, 1U);
  EXPECT_FALSE(EstimateLoss(MakeView(3, 0), {}, {{7, {1, 2, 3}}}).needs_force);
  // Two intact replicas of four meet every majority, so the third recovers from them.
  EXPECT_FALSE(EstimateLoss(MakeView(3, 1), {3}, recovering).needs_force);
}

TEST(ForcedLayout, DatacentreGoesWithItsLastMember) {
  const std::vector<Change> leave{{.kind = Change::Kind::kLeave, .member = {.node = 4}}};
  const auto spec = ApplyChanges(MakeView(3, 1).current().spec(), leave);
  EXPECT_EQ(spec->datacentres, (std::vector<Datacentre>{{"east", 3}}));
}

}  // namespace
}  // namespace kvfs::ring
