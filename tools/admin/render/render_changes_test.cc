#include "tools/admin/render/render_changes.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <string>

namespace kvfs::tools {
namespace {

TEST(StepId, IsReadBackAndNothingElseIs) {
  EXPECT_EQ(FormatStepId(0xabcd), "0000abcd");
  for (const char* const id : {"0000abcd", "0000ABCD", " 0000abcd\r\n"}) {
    EXPECT_EQ(*ParseStepId(id), 0xabcdU) << id;
  }
  for (const char* const id : {"", " ", "abcd", "0000abcdx", "0000 bcd", "00000000", "3-10-25"}) {
    EXPECT_FALSE(ParseStepId(id).ok()) << id;
  }
}

TEST(StepText, NamesTheTopAndCountsTheRest) {
  admin::HistoryStep step;
  admin::HistoryItem* const top = step.add_changes();
  top->set_path("/src/project");
  top->set_what("deleted");
  top->set_mode(S_IFDIR);
  step.set_count(185);
  step.set_count_below(182);
  EXPECT_EQ(StepText(step, "/src"), "deleted project/ (182 items), and 2 other changes");
}

TEST(PlanText, BeginsWithTheRemovalsAndCountsAllThatItLeavesOut) {
  admin::HistoryResponse plan;
  for (int i = 0; i < 20; ++i) {
    admin::HistoryItem* const restored = plan.add_items();
    restored->set_path("/old" + std::to_string(i));
    restored->set_mode(S_IFREG);
  }
  plan.add_items()->set_path("/note");
  plan.set_restored(250);
  plan.set_removed(3);
  plan.set_count(253);
  const std::string text = PlanText(plan, "/m");
  EXPECT_THAT(text, testing::StartsWith("  remove /m/note\n  and 2 more to remove\n"));
  EXPECT_THAT(text, testing::EndsWith("  and 235 more to restore\n"));
}

}  // namespace
}  // namespace kvfs::tools
