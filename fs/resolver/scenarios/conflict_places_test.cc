// Where an inode ends up if both sides have moved or removed its names.
#include <gtest/gtest.h>
#include "fs/resolver/scenarios/conflict_test_support.h"

namespace kvfs::fs {
namespace {

using SideWork = std::function<void(ConflictSide*)>;

// The parameter says whether the first side has the later clock.
class ConflictPlaces : public ::testing::TestWithParam<bool> {
 protected:
  void WorkApartAndMerge(const SideWork& first, const SideWork& second) {
    const testing::Contents base = common_->Contents();
    ConflictSide early(++sides_, base);
    ConflictSide late(++sides_, base);
    first(GetParam() ? &late : &early);
    second(GetParam() ? &early : &late);
    common_ = std::make_unique<ConflictSide>(
        ++sides_, testing::MergeContents(base, early.Contents(), late.Contents(),
                                         [](ByteView) { return true; }));
    ResolveAll(common_.get());
    ExpectWhole(common_.get());
  }

  uint64_t sides_ = 1;
  std::unique_ptr<ConflictSide> common_ = std::make_unique<ConflictSide>(1, testing::Contents());
};

TEST_P(ConflictPlaces, FileThatLosesOneNameToAnEqualFileKeepsItsOther) {
  common_->Mkdir("/d");
  common_->Write("/f", "text");
  WorkApartAndMerge([](ConflictSide* side) { EXPECT_EQ(side->Rename("/f", "/a"), 0); },
                    [](ConflictSide* side) {
                      EXPECT_EQ(side->Rename("/f", "/d/b"), 0);
                      EXPECT_EQ(side->Write("/a", "text"), 0);
                    });
  EXPECT_EQ(common_->WholeTree(),
            (ConflictSide::Tree{{"/a", "file text"}, {"/d", "dir"}, {"/d/b", "file text"}}));
}

TEST_P(ConflictPlaces, DirectoriesRemovedInsideEachOtherComeBackWithTheLaterMoveUndone) {
  for (const char* path : {"/a", "/a/x", "/b", "/b/y"}) {
    common_->Mkdir(path);
  }
  WorkApartAndMerge(
      [](ConflictSide* side) {
        EXPECT_EQ(side->Rename("/a", "/b/y/a"), 0);
        EXPECT_EQ(side->RemoveTree("/b/y/a"), 0);
      },
      [](ConflictSide* side) {
        EXPECT_EQ(side->Rename("/b", "/a/x/b"), 0);
        EXPECT_EQ(side->RemoveTree("/a/x/b"), 0);
        EXPECT_EQ(side->Write("/a/f", "text"), 0);
      });
  EXPECT_FALSE(common_->WholeTree().contains("/lost+found"));
  EXPECT_EQ(common_->Read(GetParam() ? "/a/f" : "/b/y/a/f"), "text");
}

TEST_P(ConflictPlaces, RenamedDirectoryThatIsMergedBeforeItsParentKeepsItsNewName) {
  common_->Mkdir("/old");
  const Bytes parent = keys::DirectoryPk(kRootIno);
  ConflictFork fork(common_->Contents());
  ConflictSide& branch = GetParam() ? fork.b : fork.a;
  ConflictSide& trunk = GetParam() ? fork.a : fork.b;
  ASSERT_EQ(branch.Rename("/old", "/new"), 0);
  ASSERT_EQ(trunk.Mkdir("/old/inner"), 0);

  ConflictSide partial(4, testing::MergeContents(fork.base(), trunk.Contents(), branch.Contents(),
                                                 [&](ByteView pk) { return pk != parent; }));
  partial.vfs.cluster().unmerged = {parent};
  const testing::Contents resolved = partial.Contents();
  EXPECT_EQ(partial.WholeTree().size(), 2U);

  ConflictSide merged(5, testing::MergeContents(fork.base(), resolved, branch.Contents(),
                                                [&](ByteView pk) { return pk == parent; }));
  ResolveAll(&merged);
  ExpectWhole(&merged);
  EXPECT_EQ(merged.WholeTree(), (ConflictSide::Tree{{"/new", "dir"}, {"/new/inner", "dir"}}));
}

INSTANTIATE_TEST_SUITE_P(EitherSideLater, ConflictPlaces, ::testing::Bool());

}  // namespace
}  // namespace kvfs::fs
