#include "fs/subtrees/quotas.h"

#include <gtest/gtest.h>

#include "tests/support/test_vfs.h"

namespace kvfs::fs {
namespace {

constexpr uint64_t kOneChunk = 128u << 10;

class QuotasTest : public ::testing::Test {
 protected:
  Ino MakeDirectory(Ino parent, const std::string& name) {
    return vfs.Await(vfs->MakeDirectory(parent, name, 0755, vfs.who))->attr.ino;
  }
  QuotaState Set(Ino directory, uint64_t bytes, uint64_t files) {
    const auto set = vfs.Await(SetQuota(vfs.store().client(), directory,
                                        QuotaState{.limit_bytes = bytes, .limit_files = files}));
    EXPECT_TRUE(set.ok());
    return set.ok() ? *set : QuotaState();
  }
  QuotaState Get(Ino directory) { return **vfs.Await(vfs->quotas()->Get(directory)); }
  // An errno.
  int Write(Ino dir, const std::string& name, size_t size) {
    const auto created = vfs.Await(vfs->CreateFile(dir, name, 0644, O_RDWR, vfs.who));
    if (!created.ok()) {
      return created.error().value();
    }
    const auto written =
        vfs.Await(vfs->Write(created->attr.ino, created->open.handle, 0, Bytes(size, 'x')));
    EXPECT_TRUE(vfs.Await(vfs->Flush(created->attr.ino, created->open.handle)).ok());
    EXPECT_TRUE(vfs.Await(vfs->Release(created->attr.ino, created->open.handle)).ok());
    return written.ok() ? 0 : written.error().value();
  }

  testing::TestVfs vfs;
};

TEST_F(QuotasTest, LimitsBytesAndFiles) {
  const Ino dir = MakeDirectory(kRootIno, "dir");
  const Ino sub = MakeDirectory(dir, "sub");
  EXPECT_EQ(Write(sub, "before", kOneChunk), 0);
  const QuotaState first = Set(dir, 3 * kOneChunk, 5);
  EXPECT_EQ(first.used_files, 3u);
  EXPECT_GE(first.used_bytes, kOneChunk);
  EXPECT_LT(first.used_bytes, kOneChunk + 20'000);

  EXPECT_EQ(Write(sub, "fits", kOneChunk), 0);
  EXPECT_EQ(Write(dir, "does not", kOneChunk), EDQUOT);  // the file is there, and empty
  EXPECT_EQ(Write(dir, "one too many", 1), EDQUOT);
  EXPECT_EQ(Write(kRootIno, "outside", 9 * kOneChunk), 0);
  EXPECT_EQ(Get(dir).used_files, 5u);

  EXPECT_TRUE(vfs.Await(vfs->Unlink(sub, "fits")).ok());
  EXPECT_EQ(Write(dir, "now", kOneChunk), 0);
  vfs.Advance(60'000'000);
  vfs.Remount();
  const QuotaState counted = Get(dir);
  EXPECT_EQ(counted.used_files, 5u);
  const QuotaState anew = Set(dir, 3 * kOneChunk, 5);
  EXPECT_EQ(counted.used_bytes, anew.used_bytes);
  EXPECT_EQ(counted.used_files, anew.used_files);
  EXPECT_TRUE(vfs.Fsck().problems.empty());
}

TEST_F(QuotasTest, MovesOverTheBorderAreCopies) {
  const Ino dir = MakeDirectory(kRootIno, "dir");
  const Ino inner = MakeDirectory(dir, "inner");
  Set(dir, 1 << 20, 0);
  Set(inner, 1 << 20, 0);
  EXPECT_EQ(Write(dir, "f", 10), 0);
  EXPECT_EQ(Write(kRootIno, "g", 10), 0);
  const auto rename = [&](Ino from, const std::string& name, Ino to) {
    return vfs.Await(vfs->Rename(from, name, to, name, RenameMode::kReplace)).value();
  };
  EXPECT_EQ(rename(dir, "f", kRootIno), EXDEV);
  EXPECT_EQ(rename(dir, "f", inner), EXDEV);
  EXPECT_EQ(rename(kRootIno, "g", dir), EXDEV);
  const auto linked = vfs.Await(vfs->Link(vfs.Walk("/g"), dir, "h"));
  EXPECT_EQ(linked.error().value(), EXDEV);
  EXPECT_EQ(rename(dir, "inner", kRootIno), 0);  // with its quota

  ASSERT_TRUE(vfs.Await(SetQuota(vfs.store().client(), dir, std::nullopt)).ok());
  EXPECT_FALSE(vfs.Await(vfs->quotas()->Get(dir))->has_value());
  EXPECT_EQ(rename(dir, "f", kRootIno), 0);
}

}  // namespace
}  // namespace kvfs::fs
