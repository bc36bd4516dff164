// Small writes of mounts that share a store: doc/design/content.md.
#include <gtest/gtest.h>

#include "fs/mount/tests/sides_test_support.h"

namespace kvfs::fs {
namespace {

class PatchTest : public SidesTest {
 protected:
  void SetUp() override {
    ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Chunks("ab")), 0);
    patched_ = Edit(kNear, Chunks("ab"), 10, "first");
    Sleep(10 * kSecond);
  }
  // What it makes of `before`.
  Bytes Edit(Side side, Bytes before, uint64_t offset, const Bytes& bytes) {
    const Open open = OpenFile(side, "/file");
    Write(side, open, offset, bytes);
    Close(side, open);
    return before.replace(offset, bytes.size(), bytes);
  }
  std::set<Bytes> Contents() {
    std::set<Bytes> contents;
    for (const std::string& name : Names(kNear)) {
      contents.insert(ReadFile(kNear, "/" + name));
    }
    return contents;
  }

  Bytes patched_;
};

TEST_F(PatchTest, LeavesTheChunkAsItIsAndIsReadByOthers) {
  EXPECT_EQ(Holders('a').size(), 3u);
  EXPECT_TRUE(ReadFile(kFar, "/file") == patched_);
}

TEST_F(PatchTest, IsFoldedWhenItHasGrown) {
  for (uint64_t i = 0; i < 9; ++i) {
    patched_ = Edit(i % 2 == 0 ? kFar : kNear, patched_, 100 + i * 4096, Bytes(4096, 'x'));
  }
  Sleep(10 * kSecond);
  EXPECT_TRUE(Holders('a').empty());
  EXPECT_TRUE(ReadFile(kNear, "/file") == patched_);
}

TEST_F(PatchTest, FoldSendsOnlyTheChangedBlocks) {
  ASSERT_TRUE(ReadFile(kNear, "/file") == patched_);
  const uint64_t before = nodes_.world().bus().sent_bytes();
  patched_ = Edit(kNear, patched_, 50'000, Bytes(40'000, 'x'));
  EXPECT_LT(nodes_.world().bus().sent_bytes() - before, 3 * 60'000U);
  EXPECT_TRUE(ReadFile(kFar, "/file") == patched_);
}

TEST_F(PatchTest, ReplicaWithoutTheOldChunkGetsTheWholeNewOne) {
  (void)nodes_.world().bus().Partition({3});
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Chunks("c").replace(0, 40'000, 40'000, 'x')), 0);
  Mend();
  Sleep(kSecond);
  Edit(kNear, Chunks("c"), 0, Bytes(40'000, 'c'));
  EXPECT_EQ(Holders('c').size(), 3U);
}

TEST_F(PatchTest, ThoseOfTwoSidesDoNotMix) {
  Cut();
  const Bytes near = Edit(kNear, patched_, 100, "near");
  const Bytes far = Edit(kFar, patched_, 200, "far");
  Heal();
  EXPECT_TRUE(Contents() == (std::set<Bytes>{near, far}));
  const auto conflicts = Conflicts();
  ASSERT_EQ(conflicts.size(), 1u);
  ASSERT_TRUE(conflicts[0].ancestor.has_value());
  EXPECT_TRUE(*nodes_.Run(ReadAncestor(client_, Env(), &*conflicts[0].ancestor, 0, 1 << 20)) ==
              patched_);
}

TEST_F(PatchTest, AnAncestorKeepsTheChunkUnderIt) {
  Cut();
  Edit(kNear, patched_, 100, Bytes(50'000, 'n'));
  Edit(kFar, patched_, 100, Bytes(50'000, 'f'));
  Heal();
  Sleep(60 * kSecond);
  const auto conflicts = Conflicts();
  ASSERT_EQ(conflicts.size(), 1u);
  ASSERT_TRUE(conflicts[0].ancestor.has_value());
  const auto read = nodes_.Run(ReadAncestor(client_, Env(), &*conflicts[0].ancestor, 0, 1 << 20));
  EXPECT_TRUE(read.ok() && *read == patched_);
}

TEST_F(PatchTest, KeepsItsChunkThoughTheOtherSideHasFolded) {
  Cut();
  const Bytes far = Edit(kFar, patched_, 200, "far");
  const Bytes near = Edit(kNear, patched_, 100, Bytes(50'000, 'n'));
  Heal();
  EXPECT_TRUE(Contents() == (std::set<Bytes>{near, far}));
}

}  // namespace
}  // namespace kvfs::fs
