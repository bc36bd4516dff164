#include "kvcore/node/topology/absence_plan.h"

#include <gtest/gtest.h>

#include "kvcore/ring/ring_test_support.h"

namespace kvfs::node {
namespace {

using ring::test::Even;

// The nodes are numbered from 100.
ring::Layout EvenLayout(uint32_t nodes, uint32_t zones) {
  return *ring::ComputeLayout(Even(6, 3, nodes, zones), nullptr);
}

AbsenceFacts WithDead(const ring::Layout& layout, std::set<env::NodeId> dead) {
  AbsenceFacts facts;
  for (const ring::Member& member : layout.members()) {
    (dead.contains(member.node) ? facts.long_dead : facts.alive).insert(member.node);
  }
  return facts;
}

TEST(PlanAbsences, DeadNodeGoesAndReturnsAsItWas) {
  ring::LayoutSpec spec = Even(6, 3, 5, 5);
  spec.members[4].weight = 2;
  const ring::Layout first = *ring::ComputeLayout(spec, nullptr);
  EXPECT_FALSE(PlanAbsences(first, WithDead(first, {})).has_value());
  const ring::Layout without = PlanAbsences(first, WithDead(first, {104})).value().next;
  EXPECT_EQ(without.FindMember(104), nullptr);
  EXPECT_EQ(without.replica_count(), 3U);
  EXPECT_FALSE(PlanAbsences(without, WithDead(without, {})).has_value());
  EXPECT_EQ(PlanAbsences(without, WithDead(first, {})).value().next.spec(), first.spec());
}

TEST(PlanAbsences, NeedsEnoughNodesForAllCopies) {
  const ring::Layout layout = EvenLayout(3, 3);
  EXPECT_FALSE(PlanAbsences(layout, WithDead(layout, {100})).has_value());
}

TEST(PlanAbsences, NeedsAMajorityOfEveryPartition) {
  const ring::Layout layout = EvenLayout(6, 6);
  EXPECT_FALSE(PlanAbsences(layout, WithDead(layout, {100, 101})).has_value());
}

TEST(PlanAbsences, LeavesAWholeZoneAlone) {
  const ring::Layout layout = EvenLayout(6, 3);
  EXPECT_TRUE(PlanAbsences(layout, WithDead(layout, {100})).has_value());
  EXPECT_FALSE(PlanAbsences(layout, WithDead(layout, {100, 103})).has_value());
}

TEST(PlanAbsences, LeavesAWholeDatacentreAlone) {
  ring::LayoutSpec spec = ring::test::Spec(6, 1);
  spec.datacentres = {{"dc0", 1}, {"dc1", 1}, {"dc2", 1}};
  for (env::NodeId node = 1; node <= 6; ++node) {
    spec.members.push_back(ring::test::MakeMember(node, "", 1, "dc" + std::to_string(node % 3)));
  }
  const ring::Layout layout = *ring::ComputeLayout(spec, nullptr);
  EXPECT_TRUE(PlanAbsences(layout, WithDead(layout, {1})).has_value());
  EXPECT_FALSE(PlanAbsences(layout, WithDead(layout, {1, 4})).has_value());
}

TEST(FindCrowdedNode, CountsWhatEachNodeWouldReceive) {
  const ring::Layout layout = EvenLayout(4, 4);
  const ring::Plan plan = PlanAbsences(layout, WithDead(layout, {103})).value();
  // Each gets 16 partitions, and must keep 100 bytes free.
  const SpaceByNode spaces{{100, {2000, 1000}}, {101, {2000, 260}}};
  EXPECT_EQ(FindCrowdedNode(plan, 10, spaces), std::nullopt);
  EXPECT_EQ(FindCrowdedNode(plan, 11, spaces), 101U);
}

}  // namespace
}  // namespace kvfs::node
