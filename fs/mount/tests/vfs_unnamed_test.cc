// How long the store keeps files that O_TMPFILE made.
#include <gtest/gtest.h>

#include "fs/model/inode_store.h"
#include "fs/mount/tests/two_mounts_test_support.h"

namespace kvfs::fs {
namespace {

class UnnamedFileTest : public ::testing::Test {
 protected:
  static constexpr int64_t kBeyondGraceMicros = 90'000'000;

  void Create(Vfs* vfs, int flags = O_RDWR) {
    const auto made = mounts_.Await(vfs->CreateUnnamed(kRootIno, 0644, flags, mounts_.who));
    ASSERT_TRUE(made.ok());
    ino_ = made->attr.ino;
    handle_ = made->open.handle;
    ASSERT_TRUE(mounts_.Await(vfs->Write(ino_, handle_, 0, "content")).ok());
  }
  void Close(Vfs* vfs) {
    ASSERT_TRUE(mounts_.Await(vfs->Release(ino_, handle_)).ok());
    vfs->Forget(ino_, 1);
  }
  FsResult<LoadedInode> Stored() {
    return mounts_.Await(LoadInode(mounts_.store().client(), {.ino = ino_, .home = kRootIno}));
  }
  int64_t MillisUntilDue() {
    return Stored()->record.orphan_due_millis() -
           mounts_.store().env().clock->WallNanos() / 1'000'000;
  }

  TwoMounts mounts_;
  Vfs* const first_ = mounts_[0].vfs.get();
  Ino ino_ = 0;
  uint64_t handle_ = 0;
};

TEST_F(UnnamedFileTest, LinkCommitsTheContentAndKeepsTheFile) {
  Create(first_);
  ASSERT_TRUE(mounts_.Await(first_->Link(ino_, kRootIno, "a")).ok());
  EXPECT_EQ(Stored()->record.size(), 7U);
  EXPECT_EQ(Stored()->record.orphan_due_millis(), 0);
  Close(first_);
  mounts_.Stop(0);
  mounts_.Advance(kBeyondGraceMicros);
  ASSERT_TRUE(mounts_.Await(mounts_[1]->Lookup(kRootIno, "a")).ok());
  EXPECT_EQ(mounts_.Read(1, ino_, mounts_.Open(1, ino_)), "content");
}

TEST_F(UnnamedFileTest, LinkableFileNeedsNoRenewalForAWeekButGoesSoonAfterClose) {
  Create(first_);
  mounts_.Advance(kBeyondGraceMicros);
  EXPECT_EQ(MillisUntilDue() / 3'600'000, 7 * 24 - 1);
  Close(first_);
  mounts_.Advance(kBeyondGraceMicros);
  EXPECT_EQ(Stored().error(), Errno(ENOENT));
}

TEST_F(UnnamedFileTest, UnmountGivesTheFileUp) {
  Create(first_);
  mounts_.Stop(0);
  mounts_.Advance(kBeyondGraceMicros);
  EXPECT_EQ(Stored().error(), Errno(ENOENT));
}

TEST_F(UnnamedFileTest, ExclusiveFileIsAnOrdinaryOrphan) {
  Create(first_, O_RDWR | O_EXCL);
  EXPECT_LE(MillisUntilDue(), 60'000);
  EXPECT_EQ(mounts_.Await(first_->Link(ino_, kRootIno, "a")).error(), Errno(ENOENT));
  mounts_.Advance(kBeyondGraceMicros);
  EXPECT_EQ(Stored()->record.size(), 7U);
}

TEST_F(UnnamedFileTest, StandaloneMountReclaimsAtClose) {
  mounts_.Stop(0);
  mounts_.Stop(1);
  const auto vfs = Vfs::Create({}, mounts_.store().client(), mounts_.store().env());
  ASSERT_TRUE(mounts_.Await(vfs->Start(mounts_.who)).ok());
  Create(vfs.get());
  mounts_.Advance(kBeyondGraceMicros);
  EXPECT_TRUE(Stored().ok());
  Close(vfs.get());
  mounts_.Advance(100'000);
  EXPECT_EQ(Stored().error(), Errno(ENOENT));
  EXPECT_TRUE(mounts_.Await(vfs->Stop()).ok());
}

}  // namespace
}  // namespace kvfs::fs
