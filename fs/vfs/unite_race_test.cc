// A program goes on working in a directory that another machine is merging into one of the same
// name. The merge must not get in its way.
#include <gtest/gtest.h>

#include <functional>

#include "fs/vfs/admin/conflict_list.h"
#include "fs/vfs/conflict_test_support.h"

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
    for (int second = 0; second < 3; ++second) {  // not so long that the tombstone goes
      EXPECT_TRUE(trunk->vfs.Await(trunk->vfs->RunWorkNow()).ok());
      trunk->vfs.Advance(1'000'000);
    }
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

 private:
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

}  // namespace
}  // namespace kvfs::fs
