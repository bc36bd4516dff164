#include "kvcore/journal/log/journal_state.h"

#include <gtest/gtest.h>

namespace kvfs::journal {
namespace {

TEST(JournalState, IsConvertedBetweenEnablingAndDeriving) {
  JournalState state;
  EXPECT_FALSE(state.is_enabled());
  state.Enable();
  EXPECT_TRUE(state.is_enabled());
  EXPECT_FALSE(state.is_derived());
  state.BeginDeriving();
  EXPECT_TRUE(state.is_enabled());
  EXPECT_TRUE(state.is_derived());
  EXPECT_TRUE(state.is_tree_current());
  EXPECT_FALSE(state.is_complete());
}

TEST(JournalState, CopiedTreeIsCurrentOnlyAfterItsRecords) {
  JournalState state;
  state.Restore(
      {.phase = JournalState::Phase::kDerived, .is_complete = true, .is_unfinished = true});
  state.DiscardTree();
  EXPECT_TRUE(state.is_derived());
  EXPECT_FALSE(state.has_tree());
  EXPECT_FALSE(state.is_tree_current());
  EXPECT_FALSE(state.is_complete());
  EXPECT_FALSE(state.is_unfinished());
  state.AdoptTree();
  EXPECT_TRUE(state.has_tree());
  EXPECT_FALSE(state.is_tree_current());
  state.CatchUpWithTree();
  EXPECT_TRUE(state.is_tree_current());
  EXPECT_FALSE(state.is_complete());
}

TEST(JournalState, CompletenessAndUnfinishedRecordAreIndependent) {
  JournalState state;
  state.Restore({.phase = JournalState::Phase::kDerived});
  state.BecomeComplete();
  state.LeaveRecordUnfinished();
  EXPECT_TRUE(state.is_complete());
  state.BecomeIncomplete();
  EXPECT_FALSE(state.is_complete());
  EXPECT_TRUE(state.is_unfinished());
  state.FinishRecord();
  EXPECT_FALSE(state.is_unfinished());
}

TEST(JournalState, RestoresNoUnfinishedRecordWithoutTree) {
  JournalState state;
  state.Restore({.phase = JournalState::Phase::kDerived,
                 .tree = JournalState::Tree::kAbsent,
                 .is_unfinished = true});
  EXPECT_FALSE(state.is_unfinished());
}

}  // namespace
}  // namespace kvfs::journal
