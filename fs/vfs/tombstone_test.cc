// How long a removed directory can be restored.
#include <gtest/gtest.h>

#include "fs/vfs/conflict_test_support.h"

namespace kvfs::fs {
namespace {

// A ConflictSide keeps tombstones for a day.
void WorkFor16Hours(ConflictSide* side) {
  for (int hour = 0; hour < 16; ++hour) {
    EXPECT_TRUE(side->vfs.Await(side->vfs->RunWorkNow()).ok());
    side->vfs.Advance(3'600'000'000);
  }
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

}  // namespace
}  // namespace kvfs::fs
