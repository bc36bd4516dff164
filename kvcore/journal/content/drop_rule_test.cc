#include "kvcore/journal/content/drop_rule.h"

#include <gtest/gtest.h>

namespace kvfs::journal {
namespace {

// Node 1 has the records `own`, and its one reachable peer has `peer`.
DropView ViewOfPair(const Frontier& own, const Frontier& peer) {
  return {.durable = own, .applied = own, .settled = {{1, 2}}, .peers = {peer}};
}

TEST(DropRule, NothingInTransitFreesAll) {
  std::optional<DropBarrier> barrier;
  const Frontier both{{1, 5}, {2, 3}};
  EXPECT_EQ(DroppableRecords(ViewOfPair(both, both), &barrier), both);
}

TEST(DropRule, DropWaitsOnlyForTheRecordsThatWereInTransit) {
  std::optional<DropBarrier> barrier;
  const Frontier first{{1, 5}, {2, 3}};
  EXPECT_TRUE(DroppableRecords(ViewOfPair(first, {{1, 5}, {2, 5}}), &barrier).empty());
  EXPECT_TRUE(DroppableRecords(ViewOfPair({{1, 5}, {2, 4}}, {{1, 5}, {2, 7}}), &barrier).empty());
  EXPECT_EQ(DroppableRecords(ViewOfPair({{1, 5}, {2, 5}}, {{1, 5}, {2, 9}}), &barrier), first);
}

TEST(DropRule, RecordThatIsNotDurableKeepsItsChunks) {
  std::optional<DropBarrier> barrier;
  const DropView view{.durable = {{1, 4}}, .applied = {{1, 5}}};
  for (int call = 0; call < 3; ++call) {
    EXPECT_FALSE(Has(DroppableRecords(view, &barrier), Dot{1, 5}));
  }
}

TEST(DropRule, AbsentMemberWithoutContentHoldsBackWhatIsNotSettled) {
  std::optional<DropBarrier> barrier;
  DropView view = ViewOfPair({{1, 5}}, {{1, 5}});
  view.awaits_absent = true;
  EXPECT_EQ(DroppableRecords(view, &barrier), view.settled);
}

}  // namespace
}  // namespace kvfs::journal
