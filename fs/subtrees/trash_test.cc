#include "fs/subtrees/trash.h"

#include <gtest/gtest.h>

#include "fs/model/conflict.h"
#include "tests/support/test_vfs.h"

namespace kvfs::fs {
namespace {

constexpr int64_t kHourMicros = 3'600'000'000;

class TrashTest : public ::testing::Test {
 protected:
  TrashTest() : vfs(1, Options()) {
    dir = vfs.Await(vfs->MakeDirectory(kRootIno, "dir", 0755, vfs.who))->attr.ino;
  }
  static VfsOptions Options() {
    VfsOptions options;
    options.trash_micros = 24 * kHourMicros;
    return options;
  }
  std::string Hour() { return UtcText(vfs.store().client()->Now()).substr(0, 11); }
  // What the trash of this hour has at the path; "" if nothing.
  Bytes Kept(const std::string& path) {
    const Ino ino = vfs.Walk("/.trash/" + Hour() + path);
    return ino == 0 ? "" : vfs.ReadFile(ino);
  }
  bool Unlink(Ino parent, const std::string& name) {
    return vfs.Await(vfs->Unlink(parent, name)).ok();
  }

  testing::TestVfs vfs;
  Ino dir = 0;
};

TEST_F(TrashTest, DeletedAndOverwrittenFilesAreKept) {
  vfs.WriteFile(dir, "deleted", "one");
  EXPECT_TRUE(Unlink(dir, "deleted"));
  EXPECT_EQ(vfs.Walk("/dir/deleted"), 0u);
  EXPECT_EQ(Kept("/dir/deleted"), "one");

  vfs.WriteFile(dir, "deleted", "two");
  EXPECT_TRUE(Unlink(dir, "deleted"));
  EXPECT_EQ(Kept("/dir/deleted~2"), "two");

  vfs.WriteFile(dir, "written", "before");
  vfs.WriteFile(dir, "written", "after");  // with O_TRUNC
  EXPECT_EQ(Kept("/dir/written"), "before");
  vfs.WriteFile(dir, "new", "renamed");
  EXPECT_TRUE(vfs.Await(vfs->Rename(dir, "new", dir, "written", RenameMode::kReplace)).ok());
  EXPECT_EQ(Kept("/dir/written~2"), "after");
  EXPECT_EQ(vfs.ReadFile(vfs.Walk("/dir/written")), "renamed");
  EXPECT_TRUE(vfs.Fsck().problems.empty());
}

TEST_F(TrashTest, WhatIsNotWorthKeeping) {
  vfs.WriteFile(dir, "empty", "");
  EXPECT_TRUE(Unlink(dir, "empty"));
  const Ino linked = vfs.WriteFile(dir, "linked", "still there");
  EXPECT_TRUE(vfs.Await(vfs->Link(linked, dir, "other")).ok());
  EXPECT_TRUE(Unlink(dir, "linked"));
  EXPECT_EQ(vfs.Walk("/.trash"), 0u);

  vfs.WriteFile(dir, "f", "x");
  EXPECT_TRUE(Unlink(dir, "f"));
  const std::string place = "/.trash/" + Hour() + "/dir";
  EXPECT_TRUE(Unlink(vfs.Walk(place), "f"));  // deleted for good
  EXPECT_EQ(vfs.Walk(place + "/f"), 0u);
  EXPECT_EQ(vfs.Walk(place + "/f~2"), 0u);
}

TEST_F(TrashTest, ItIsEmptiedByAge) {
  vfs.WriteFile(dir, "f", Bytes(300'000, 'x'));
  EXPECT_TRUE(Unlink(dir, "f"));
  const std::string place = "/.trash/" + Hour();
  vfs.Advance(20 * kHourMicros);
  EXPECT_NE(vfs.Walk(place + "/dir/f"), 0u);
  vfs.Advance(6 * kHourMicros);
  EXPECT_EQ(vfs.Walk(place), 0u);
  EXPECT_TRUE(vfs.Fsck().problems.empty());
  // After that files are kept as before.
  vfs.WriteFile(dir, "g", "x");
  EXPECT_TRUE(Unlink(dir, "g"));
  EXPECT_EQ(Kept("/dir/g"), "x");
}

}  // namespace
}  // namespace kvfs::fs
