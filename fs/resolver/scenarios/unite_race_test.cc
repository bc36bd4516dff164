// A program goes on working in a directory that another machine is merging into one of the same
// name. The merge must not get in its way.
#include <gtest/gtest.h>

#include <functional>

#include "fs/admin/conflict_list.h"
#include "fs/resolver/scenarios/conflict_test_support.h"

namespace kvfs::fs {
namespace {

class UniteRaceTest : public ::testing::Test {
 protected:
  UniteRaceTest() : fork_(ConflictSide(1, {}).Contents()) {
    EXPECT_EQ(fork_.a.Mkdir("/d"), 0);
    EXPECT_EQ(fork_.a.Write("/d/both", "same"), 0);
    EXPECT_EQ(fork_.b.Mkdir("/d"), 0);
    EXPECT_EQ(fork_.b.Write("/d/temporary", "same"), 0);
  }

  // Merges the two directories while `work` changes the losing one. Returns the final tree.
  ConflictSide::Tree Race(const std::function<int(ConflictSide&)>& work) {
    const testing::Contents base = fork_.b.Contents();
    const std::unique_ptr<ConflictSide> trunk = fork_.Merge();
    WorkBriefly(trunk.get());
    EXPECT_EQ(trunk->WholeTree(), With("/d/temporary"));
    EXPECT_EQ(work(fork_.b), 0);
    ConflictSide merged(5, testing::MergeContents(base, trunk->Contents(), fork_.b.Contents(),
                                                  [](ByteView) { return true; }));
    ResolveAll(&merged);
    ExpectWhole(&merged);
    auto& store = merged.vfs.store();
    const auto listed = merged.vfs.Await(ListConflicts(store.client(), store.env(), "", 100));
    for (const ListedConflict& conflict : *listed) {
      EXPECT_EQ(conflict.kind, "directories");
    }
    return merged.WholeTree();
  }

  // Returns the winner's tree with one more file.
  static ConflictSide::Tree With(const std::string& path) {
    return {{"/d", "dir"}, {"/d/both", "file same"}, {path, "file same"}};
  }

  // Runs the due jobs, but not for so long that a directory tombstone goes.
  static void WorkBriefly(ConflictSide* side) {
    for (int second = 0; second < 3; ++second) {
      EXPECT_TRUE(side->vfs.Await(side->vfs->RunWorkNow()).ok());
      side->vfs.Advance(1'000'000);
    }
  }

  ConflictFork fork_;
};

TEST_F(UniteRaceTest, RenamedFileHasOnlyItsNewName) {
  EXPECT_EQ(Race([](ConflictSide& side) { return side.Rename("/d/temporary", "/d/new"); }),
            With("/d/new"));
}

TEST_F(UniteRaceTest, FileRenamedToTheNameOfAnEqualOneIsDropped) {
  EXPECT_EQ(Race([](ConflictSide& side) { return side.Rename("/d/temporary", "/d/both"); }),
            With("/d/both"));
}

TEST_F(UniteRaceTest, RemovedFileStaysRemoved) {
  EXPECT_EQ(Race([](ConflictSide& side) { return side.Unlink("/d/temporary"); }), With("/d/both"));
}

TEST_F(UniteRaceTest, LinkedFileKeepsBothNames) {
  ConflictSide::Tree expected = With("/d/temporary");
  expected.emplace("/d/new", "file same");
  EXPECT_EQ(Race([](ConflictSide& side) { return side.Link("/d/temporary", "/d/new"); }), expected);
}

TEST_F(UniteRaceTest, ChmodLeavesNoSecondDirectory) {
  EXPECT_EQ(Race([](ConflictSide& side) { return side.Chmod("/d", 0700); }), With("/d/temporary"));
}

TEST_F(UniteRaceTest, ThirdDirectoryFollowsAWinnerThatHasLostToo) {
  const auto all = [](ByteView) { return true; };
  ConflictSide third(4, fork_.base());
  ASSERT_EQ(third.Mkdir("/d"), 0);
  ASSERT_EQ(third.Write("/d/third", "same"), 0);
  const testing::Contents second = fork_.b.Contents();
  ConflictSide pending(6, testing::MergeContents(fork_.base(), second, third.Contents(), all));
  ASSERT_EQ(pending.vfs.Walk("/d"), fork_.b.vfs.Walk("/d"));  // leaves a job to unite the two
  ConflictSide united(7, testing::MergeContents(fork_.base(), fork_.a.Contents(), second, all));
  WorkBriefly(&united);
  ConflictSide merged(8, testing::MergeContents(second, united.Contents(),
                                                pending.vfs.store().memory().Contents(), all));
  ResolveAll(&merged);
  ExpectWhole(&merged);
  ConflictSide::Tree expected = With("/d/temporary");
  expected.emplace("/d/third", "file same");
  EXPECT_EQ(merged.WholeTree(), expected);
}

// A local-first mount decides on the name in its journal, whose keys are merged one by one.
TEST_F(UniteRaceTest, JobThatArrivesBeforeTheLosersNewNameWaitsForIt) {
  const std::unique_ptr<ConflictSide> local = fork_.Merge();
  const testing::Contents base = local->vfs.store().memory().Contents();
  ASSERT_EQ(local->vfs.Walk("/d"), fork_.a.vfs.Walk("/d"));
  const testing::Contents journal = local->vfs.store().memory().Contents();
  const Bytes loser = keys::DirectoryPk(fork_.b.vfs.Walk("/d"));
  const std::function<bool(ByteView)> is_late = [&](ByteView pk) { return pk == loser; };
  ConflictSide early(5, testing::MergeContents(base, base, journal, std::not_fn(is_late)));
  WorkBriefly(&early);
  ConflictSide all(6, testing::MergeContents(base, early.Contents(), journal, is_late, false));
  ResolveAll(&all);
  ExpectWhole(&all);
  EXPECT_EQ(all.WholeTree(), With("/d/temporary"));
}

}  // namespace
}  // namespace kvfs::fs
