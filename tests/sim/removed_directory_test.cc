// One side removes a directory. What a program does on the other side brings it back, but what the
// resolver does there does not.
#include <gtest/gtest.h>

#include "fs/fsck/fsck.h"
#include "tests/sim/partial_merge_test_support.h"

namespace kvfs::fs {
namespace {

class RemovedDirectory : public PartialMergeTest {
 protected:
  void SetUp() override {
    EXPECT_EQ(Walk(kNear, "/doomed"), doomed_);
    EXPECT_EQ(WriteFile(kFar, doomed_, "old", "old"), 0);
    Sleep(2 * kSecond);
    Cut();
    Sleep(3 * kSecond);
  }
  Ino MkdirFar(Ino parent, const Bytes& name) {
    return nodes_.Run(vfs_[kFar]->MakeDirectory(parent, name, 0755, who_))->attr.ino;
  }
  // Only the records reach the near side, which names the files provisionally.
  void MoveFilesInAndBreakMerge(size_t count) {
    for (size_t i = 0; i < count; ++i) {
      const Bytes name = std::to_string(i);
      EXPECT_EQ(WriteFile(kFar, birth_, name, "far"), 0);
      EXPECT_TRUE(
          nodes_.Run(vfs_[kFar]->Rename(birth_, name, doomed_, name, RenameMode::kReplace)).ok());
    }
    MergeOnly(birth_);
    Sleep(20 * kSecond);
    EXPECT_EQ(NamesIn(kNear, doomed_).size(), count + 1);
  }
  void RemoveFar() {
    for (const Bytes& name : NamesIn(kFar, doomed_)) {
      EXPECT_TRUE(nodes_.Run(vfs_[kFar]->Unlink(doomed_, name)).ok());
    }
    EXPECT_TRUE(nodes_.Run(vfs_[kFar]->RemoveDirectory(kRootIno, "doomed")).ok());
  }
  // Merges the removal ahead of the other directories.
  bool ExistsAfterHealing() {
    MergeOnly(doomed_);
    Sleep(20 * kSecond);
    Heal();
    Sleep(100 * kSecond);
    const auto report = nodes_.Run(CheckFilesystem(client_, Env(), {}, /*repair=*/false));
    EXPECT_TRUE(report.ok() && report->problems.empty());
    EXPECT_EQ(Names(kNear), Names(kFar));
    return Names(kNear).contains("doomed");
  }

  const Ino birth_ = MkdirFar(kRootIno, "birth");
  const Ino doomed_ = MkdirFar(kRootIno, "doomed");
};

TEST_F(RemovedDirectory, ProvisionalEntriesDoNotRestoreIt) {
  MoveFilesInAndBreakMerge(20);
  RemoveFar();
  EXPECT_FALSE(ExistsAfterHealing());
}

TEST_F(RemovedDirectory, WriteThroughProvisionalEntryRestoresIt) {
  MoveFilesInAndBreakMerge(2);
  EXPECT_EQ(WriteFile(kNear, doomed_, "1", "near"), 0);
  RemoveFar();
  ASSERT_TRUE(ExistsAfterHealing());
  EXPECT_EQ(NamesIn(kFar, doomed_), std::set<std::string>{"1"});
  EXPECT_EQ(ReadFile(kFar, "/doomed/1"), "near");
}

TEST_F(RemovedDirectory, NewFileAmongProvisionalEntriesRestoresIt) {
  MoveFilesInAndBreakMerge(20);
  EXPECT_EQ(WriteFile(kNear, doomed_, "new", "near"), 0);
  RemoveFar();
  ASSERT_TRUE(ExistsAfterHealing());
  EXPECT_EQ(NamesIn(kFar, doomed_), std::set<std::string>{"new"});
}

TEST_F(RemovedDirectory, NewFileBelowProvisionalEntryRestoresIt) {
  const Ino below = MkdirFar(birth_, "below");
  EXPECT_TRUE(
      nodes_.Run(vfs_[kFar]->Rename(birth_, "below", doomed_, "below", RenameMode::kReplace)).ok());
  MergeOnly(below);
  Sleep(20 * kSecond);
  ASSERT_EQ(Walk(kNear, "/doomed/below"), below);
  EXPECT_EQ(WriteFile(kNear, below, "new", "near"), 0);
  EXPECT_TRUE(nodes_.Run(vfs_[kFar]->RemoveDirectory(doomed_, "below")).ok());
  RemoveFar();
  ASSERT_TRUE(ExistsAfterHealing());
  EXPECT_EQ(ReadFile(kFar, "/doomed/below/new"), "near");
}

TEST_F(RemovedDirectory, EarlierChmodRestoresIt) {
  const SetAttrRequest chmod{.set_mode = true, .mode = 0700};
  EXPECT_TRUE(nodes_.Run(vfs_[kNear]->SetAttr(doomed_, chmod, who_)).ok());
  RemoveFar();
  EXPECT_TRUE(ExistsAfterHealing());
}

TEST_F(RemovedDirectory, EarlierXattrRestoresIt) {
  EXPECT_TRUE(nodes_.Run(vfs_[kNear]->SetXattr(doomed_, "user.tag", "near", 0, false)).ok());
  RemoveFar();
  EXPECT_TRUE(ExistsAfterHealing());
}

TEST_F(RemovedDirectory, LaterTouchRestoresIt) {
  RemoveFar();
  const SetAttrRequest touch{.atime_now = true, .mtime_now = true};
  EXPECT_TRUE(nodes_.Run(vfs_[kNear]->SetAttr(doomed_, touch, who_)).ok());
  EXPECT_TRUE(ExistsAfterHealing());
}

}  // namespace
}  // namespace kvfs::fs
