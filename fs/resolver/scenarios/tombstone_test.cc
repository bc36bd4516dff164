// When, and for how long, a removed directory can be restored.
#include <gtest/gtest.h>

#include "fs/resolver/scenarios/conflict_test_support.h"
#include "fs/subtrees/quotas.h"

namespace kvfs::fs {
namespace {

// A ConflictSide keeps tombstones for a day.
void WorkFor16Hours(ConflictSide* side) {
  for (int hour = 0; hour < 16; ++hour) {
    EXPECT_TRUE(side->vfs.Await(side->vfs->RunWorkNow()).ok());
    side->vfs.Advance(3'600'000'000);
  }
}

ConflictSide::Tree TreeAfterMerge(ConflictFork* fork) {
  const std::unique_ptr<ConflictSide> merged = fork->Merge();
  ResolveAll(merged.get());
  ExpectWhole(merged.get());
  return merged->WholeTree();
}

TEST(TombstoneTest, JobOfAnEarlierRemovalLeavesTheTombstoneOfALaterOne) {
  ConflictSide base(1, {});
  ASSERT_EQ(base.Mkdir("/d"), 0);
  ConflictFork first(base.Contents());
  ASSERT_EQ(first.a.Rmdir("/d"), 0);
  ASSERT_EQ(first.b.Write("/d/first", "restores it"), 0);
  const std::unique_ptr<ConflictSide> trunk = first.Merge();
  WorkFor16Hours(trunk.get());
  ASSERT_EQ(trunk->Unlink("/d/first"), 0);

  const testing::Contents restored = trunk->Contents();
  ConflictSide branch(7, restored);
  ASSERT_EQ(trunk->Rmdir("/d"), 0);
  WorkFor16Hours(trunk.get());
  ASSERT_EQ(branch.Write("/d/second", "restores it again"), 0);
  ConflictSide merged(8, testing::MergeContents(restored, trunk->Contents(), branch.Contents(),
                                                [](ByteView) { return true; }));
  ResolveAll(&merged);
  ExpectWhole(&merged);
  const ConflictSide::Tree expected{{"/d", "dir"}, {"/d/second", "file restores it again"}};
  EXPECT_EQ(merged.WholeTree(), expected);
}

TEST(TombstoneTest, RenameByAMachineWhoseClockIsBehindRestoresTheDirectory) {
  ConflictSide base(1, {});
  base.vfs.Advance(60'000'000);
  ASSERT_EQ(base.Mkdir("/first"), 0);
  ASSERT_EQ(base.Rename("/first", "/second"), 0);
  ConflictFork fork(base.Contents());
  ASSERT_EQ(fork.a.Rmdir("/second"), 0);
  ASSERT_EQ(fork.b.Rename("/second", "/third"), 0);
  EXPECT_EQ(TreeAfterMerge(&fork), (ConflictSide::Tree{{"/third", "dir"}}));
}

TEST(TombstoneTest, ChmodRestoresTheDirectoryUnlessTheRemovingSideMadeALaterOne) {
  ConflictSide base(1, {});
  ASSERT_EQ(base.Mkdir("/restored"), 0);
  ASSERT_EQ(base.Mkdir("/removed"), 0);
  ConflictFork fork(base.Contents());
  ASSERT_EQ(fork.a.Chmod("/restored", 0750), 0);
  fork.b.vfs.Advance(60'000'000);
  ASSERT_EQ(fork.b.Chmod("/restored", 0700), 0);
  ASSERT_EQ(fork.b.Chmod("/removed", 0700), 0);
  fork.a.vfs.Advance(120'000'000);
  ASSERT_EQ(fork.a.Chmod("/removed", 0750), 0);
  ASSERT_EQ(fork.a.Rmdir("/restored"), 0);
  ASSERT_EQ(fork.a.Rmdir("/removed"), 0);
  EXPECT_EQ(TreeAfterMerge(&fork), (ConflictSide::Tree{{"/restored", "dir"}}));
}

TEST(TombstoneTest, NewQuotaRestoresTheDirectory) {
  ConflictSide base(1, {});
  ASSERT_EQ(base.Mkdir("/d"), 0);
  ConflictFork fork(base.Contents());
  auto& vfs = fork.b.vfs;
  const QuotaState limits{.limit_files = 10};
  ASSERT_TRUE(vfs.Await(SetQuota(&vfs.cluster(), vfs.Walk("/d"), limits)).ok());
  fork.a.vfs.Advance(60'000'000);
  ASSERT_EQ(fork.a.Rmdir("/d"), 0);
  EXPECT_EQ(TreeAfterMerge(&fork), (ConflictSide::Tree{{"/d", "dir"}}));
}

TEST(TombstoneTest, EntryOfAnOvertakenRenameGoesWhenItArrives) {
  ConflictSide base(1, {});
  ASSERT_EQ(base.Mkdir("/d"), 0);
  ConflictFork fork(base.Contents());
  ASSERT_EQ(fork.b.Rename("/d", "/earlier"), 0);
  fork.a.vfs.Advance(60'000'000);
  ASSERT_EQ(fork.a.Rename("/d", "/later"), 0);
  ASSERT_EQ(fork.a.Rmdir("/later"), 0);

  const Bytes root = keys::DirectoryPk(kRootIno);
  ConflictSide half(4, testing::MergeContents(fork.base(), fork.a.Contents(), fork.b.Contents(),
                                              [&](ByteView pk) { return pk != root; }));
  half.vfs.cluster().unmerged = {root};
  ASSERT_TRUE(half.vfs.Await(half.vfs->RunWorkNow()).ok());
  ConflictSide merged(5, testing::MergeContents(
                             fork.base(), half.Contents(), fork.b.Contents(),
                             [&](ByteView pk) { return pk == root; }, /*with_work=*/false));
  ResolveAll(&merged);
  ExpectWhole(&merged);
  EXPECT_EQ(merged.WholeTree(), ConflictSide::Tree());
}

}  // namespace
}  // namespace kvfs::fs
