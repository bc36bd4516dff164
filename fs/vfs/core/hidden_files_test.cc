// Which changed inodes a listing checks during a merge.
#include "fs/vfs/core/hidden_files.h"

#include <gtest/gtest.h>

#include "fs/vfs/conflict_test_support.h"

namespace kvfs::fs {
namespace {

TEST(HiddenFilesTest, ManyChangesOfOneFileDoNotDisplaceAnother) {
  ConflictSide base(1, {});
  base.Write("/edited", "base");
  base.Write("/busy", "base");
  const InodeRef edited{.ino = base.vfs.Walk("/edited"), .home = kRootIno};
  const InodeRef busy{.ino = base.vfs.Walk("/busy"), .home = kRootIno};
  ConflictFork fork(base.Contents());
  fork.a.Write("/edited", "work");
  fork.b.Unlink("/edited");
  const auto merged = fork.Merge();
  ASSERT_EQ(merged->vfs.Walk("/edited"), 0U);

  const env::Env env = merged->vfs.store().env();
  ConflictResolver resolver(&merged->vfs.cluster(), env, nullptr);
  HiddenFiles hidden(&resolver, env.scheduler);
  hidden.Note({edited});
  hidden.Note(std::vector(50'000, busy));
  EXPECT_TRUE(merged->vfs.Await(hidden.Reveal()));
  EXPECT_EQ(merged->Read("/edited"), "work");
}

}  // namespace
}  // namespace kvfs::fs
