// Layouts that give chunks other replicas than keys.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "kvcore/ring/plan.h"
#include "kvcore/ring/ring_test_support.h"
#include "kvcore/ring/transition.h"

namespace kvfs::ring {
namespace {

Change MakeThin(NodeId node, bool is_thin = true) {
  return {.kind = Change::Kind::kSetThin, .member = {.node = node, .is_thin = is_thin}};
}

TEST(ChunkPlacement, ThinMemberKeepsKeysAndNoChunks) {
  const Layout full = *ComputeLayout(test::Even(2, 3, 3, 1), nullptr);
  const Layout thin =
      PlanChange(full, {MakeThin(101),
                        {.kind = Change::Kind::kSet, .member = test::MakeMember(101, "z5")}})
          ->next;
  EXPECT_TRUE(thin.Keeps(101, 0));
  EXPECT_THAT(thin.ChunkReplicas(0), ::testing::UnorderedElementsAre(100, 102));
  EXPECT_EQ(Encode(thin).front(), 2);
  EXPECT_EQ(*DecodeLayout(Encode(thin)), thin);
  EXPECT_EQ(Encode(PlanChange(thin, {MakeThin(101, false)})->next).front(), 1);
}

TEST(ChunkPlacement, LastFullMemberStaysAndMustHaveCopied) {
  const Layout full = *ComputeLayout(test::Even(0, 3, 3, 1), nullptr);
  const Layout thin = PlanChange(full, {MakeThin(101), MakeThin(102)})->next;
  EXPECT_FALSE(PlanChange(thin, {MakeThin(100)}).ok());
  EXPECT_FALSE(PlanChange(thin, {{.kind = Change::Kind::kLeave, .member = {.node = 100}}}).ok());
  RingView view(std::make_shared<const Layout>(full));
  view.Begin(std::make_shared<const Layout>(thin));
  const auto is_alive = [](NodeId) { return false; };
  EXPECT_FALSE(StillMoving(view, {{101, {0}}, {102, {0}}}, is_alive).empty());
  EXPECT_TRUE(StillMoving(view, {{100, {0}}, {102, {0}}}, is_alive).empty());
}

TEST(ChunkPlacement, KeysEverywhereMovesNoChunks) {
  const Change everywhere{.kind = Change::Kind::kKeysEverywhere};
  const Layout before = *ComputeLayout(test::Even(4, 3, 6, 1), nullptr);
  const Layout after = PlanChange(before, {everywhere})->next;
  EXPECT_EQ(*DecodeLayout(Encode(after)), after);
  for (uint32_t partition = 0; partition < after.partition_count(); ++partition) {
    EXPECT_EQ(after.PreferenceList(partition).size(), 6U);
    EXPECT_EQ(after.ChunkReplicas(partition), before.PreferenceList(partition));
  }
  EXPECT_FALSE(ApplyChanges(test::Even(4, 3, 17, 1), {everywhere}).ok());
}

}  // namespace
}  // namespace kvfs::ring
