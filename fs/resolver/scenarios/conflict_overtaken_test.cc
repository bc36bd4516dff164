// One side resolves a conflict, while the writer on the other has not heard of it and goes on.
#include <gtest/gtest.h>
#include "fs/resolver/scenarios/conflict_test_support.h"

namespace kvfs::fs {
namespace {

using Tree = ConflictSide::Tree;

testing::Contents MergeAll(const testing::Contents& base, const testing::Contents& trunk,
                           const testing::Contents& branch) {
  return testing::MergeContents(base, trunk, branch, [](ByteView) { return true; });
}

// The writer has the later clock, and its directories lose their names.
class OvertakenResolver : public ::testing::Test {
 protected:
  static testing::Contents Base() {
    ConflictSide side(1, {});
    side.Write("/f", "base\n");
    side.Mkdir("/old");
    return side.Contents();
  }
  void ResolveElsewhere() {
    sent_ = writer_.Contents();
    resolved_ = ConflictSide(4, MergeAll(base_, other_.Contents(), sent_)).Contents();
  }
  Tree FinalTree() {
    ConflictSide merged(5, MergeAll(sent_, resolved_, writer_.Contents()));
    ResolveAll(&merged);
    ExpectWhole(&merged);
    Tree tree = merged.WholeTree();
    tree.erase("/old");
    return tree;
  }

  const testing::Contents base_ = Base();
  ConflictSide other_{2, base_};
  ConflictSide writer_{3, base_};

 private:
  testing::Contents sent_;
  testing::Contents resolved_;
};

TEST_F(OvertakenResolver, RenamedWinnerDoesNotKeepItsOldName) {
  other_.Write("/tmp", "");
  writer_.Write("/tmp", "new");
  ResolveElsewhere();
  writer_.Rename("/tmp", "/f");
  EXPECT_EQ(FinalTree(), (Tree{{"/f", "file new"}}));
}

TEST_F(OvertakenResolver, RenamedLoserDoesNotKeepItsConflictName) {
  writer_.Write("/tmp", "new");
  other_.Mkdir("/tmp");
  ResolveElsewhere();
  writer_.Rename("/tmp", "/f");
  EXPECT_EQ(FinalTree(), (Tree{{"/f", "file new"}, {"/tmp", "dir"}}));
}

TEST_F(OvertakenResolver, MovedFileThatWasChangedAndDeletedStaysDeleted) {
  other_.Mkdir("/d");
  writer_.Mkdir("/d");
  writer_.Write("/d/tmp", "half");
  ResolveElsewhere();
  writer_.Write("/d/tmp", "whole");
  writer_.Rename("/d/tmp", "/d/done");
  writer_.Unlink("/d/done");
  EXPECT_EQ(FinalTree(), (Tree{{"/f", "file base\n"}, {"/d", "dir"}}));
}

TEST_F(OvertakenResolver, MovedDirectoryTakesItsNewName) {
  other_.Mkdir("/d");
  writer_.Mkdir("/d");
  writer_.Mkdir("/d/tmp");
  ResolveElsewhere();
  writer_.Rename("/d/tmp", "/d/done");
  EXPECT_EQ(FinalTree(), (Tree{{"/f", "file base\n"}, {"/d", "dir"}, {"/d/done", "dir"}}));
}

TEST_F(OvertakenResolver, FileThatAMovedDirectoryDisplacedTakesItsNewName) {
  writer_.Rename("/old", "/d");  // it keeps the name, since it is older
  writer_.Write("/d/tmp", "new");
  other_.Mkdir("/d");
  other_.Mkdir("/d/tmp");
  ResolveElsewhere();
  writer_.Rename("/d/tmp", "/f");
  EXPECT_EQ(FinalTree(), (Tree{{"/f", "file new"}, {"/d", "dir"}, {"/d/tmp", "dir"}}));
}

TEST_F(OvertakenResolver, MergedWriteSurvivesADeletionThatHasNotSeenIt) {
  other_.Write("/f", "edited");
  writer_.Chmod("/f", 0600);
  ResolveElsewhere();
  writer_.Unlink("/f");
  EXPECT_EQ(FinalTree(), (Tree{{"/f", "file edited"}}));
}

TEST_F(OvertakenResolver, JoinedLinesSurviveADeletionThatHasNotSeenThem) {
  other_.Append("/f", "other\n");
  writer_.Append("/f", "writer\n");
  ResolveElsewhere();
  writer_.Unlink("/f");
  EXPECT_EQ(FinalTree(), (Tree{{"/f", "file base\nother\nwriter\n"}}));
}

TEST_F(OvertakenResolver, MergedRenameSurvivesADeletionThatHasNotSeenIt) {
  other_.Rename("/f", "/kept");
  writer_.Write("/f", "edited");
  ResolveElsewhere();
  writer_.Unlink("/f");
  EXPECT_EQ(FinalTree(), (Tree{{"/kept", "file edited"}}));
}

TEST_F(OvertakenResolver, MergedChmodSurvivesADeletionThatHasNotSeenIt) {
  other_.Chmod("/f", 0600);
  writer_.Write("/f", "edited");
  ResolveElsewhere();
  writer_.Unlink("/f");
  EXPECT_EQ(FinalTree(), (Tree{{"/f", "file edited"}}));
}

TEST_F(OvertakenResolver, MergedLinkSurvivesADeletionThatHasNotSeenIt) {
  other_.Link("/f", "/kept");
  writer_.Write("/f", "edited");
  ResolveElsewhere();
  writer_.Unlink("/f");
  EXPECT_EQ(FinalTree(), (Tree{{"/kept", "file edited"}}));
}

TEST_F(OvertakenResolver, WriteThatWasMovedSurvivesALaterChmodAndDeletion) {
  other_.Write("/f", "edited");
  other_.Write("/g", "");
  writer_.Rename("/f", "/g");
  ResolveElsewhere();
  writer_.vfs.Advance(10'000'000);
  writer_.Chmod("/g", 0600);
  writer_.Unlink("/g");
  EXPECT_EQ(FinalTree(), (Tree{{"/g", "file edited"}}));
}

// Each resolver advances the ctime of the chmod by one step.
TEST_F(OvertakenResolver, MergedWriteSurvivesTheDeletionOfAnotherMerge) {
  other_.Write("/f", "kept");
  writer_.Write("/f", "deleted");
  ConflictSide courier(4, base_);
  courier.Chmod("/f", 0600);
  ConflictSide keeper(5, MergeAll(base_, other_.Contents(), courier.Contents()));
  ConflictSide deleter(6, MergeAll(base_, writer_.Contents(), courier.Contents()));
  ASSERT_EQ(keeper.Read("/f"), "kept");
  ASSERT_EQ(deleter.Unlink("/f"), 0);
  ConflictSide merged(7, MergeAll(courier.Contents(), keeper.Contents(), deleter.Contents()));
  ResolveAll(&merged);
  ExpectWhole(&merged);
  EXPECT_EQ(merged.Read("/f"), "kept");
}

}  // namespace
}  // namespace kvfs::fs
