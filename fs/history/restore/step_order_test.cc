#include "fs/history/restore/step_order.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <ranges>

namespace kvfs::fs::history {
namespace {

pb::StepSummary SummaryOf(uint32_t id, int64_t began, uint32_t undoes = 0) {
  pb::StepSummary step;
  step.set_id(id);
  step.set_wall_began(began);
  step.set_undoes(undoes);
  step.set_count(1);
  return step;
}

TEST(StepOrder, StepOfBothStoresIsOne) {
  const std::vector local{SummaryOf(3, 30), SummaryOf(2, 19)};
  const auto all = MergeSteps({SummaryOf(4, 40), SummaryOf(2, 20), SummaryOf(1, 10)}, local);
  EXPECT_THAT(all | std::views::transform(&pb::StepSummary::id) | std::ranges::to<std::vector>(),
              ::testing::ElementsAre(4, 3, 2, 1));
  EXPECT_EQ(all[2].count(), 2U);
  EXPECT_EQ(all[2].wall_began(), 19);
}

TEST(StepOrder, RedoneStepIsNotUndone) {
  const auto all = MergeSteps({SummaryOf(3, 30, 2), SummaryOf(2, 20, 1), SummaryOf(1, 10)}, {});
  EXPECT_TRUE(all[1].is_undone());
  EXPECT_FALSE(all[2].is_undone());
}

}  // namespace
}  // namespace kvfs::fs::history
