// Expired locks and SQLite databases, on two mounts of one store.
#include <gtest/gtest.h>

#include <array>

#include "fs/locks/sqlite_locks.h"
#include "fs/mount/tests/two_mounts_test_support.h"

namespace kvfs::fs {
namespace {

class LockFenceTest : public ::testing::Test {
 protected:
  static constexpr int64_t kPastLease = 20'000'000;

  void Make(const Bytes& content) {
    mounts_[1].client.SetEpoch(mounts_[0].client.info().storage_epoch + 1);
    ino_ = mounts_.MakeFile("f", content);
    handles_ = {mounts_.Open(0, ino_), mounts_.Open(1, ino_)};
  }
  void MakeDatabase(char version) {
    Make(Bytes("SQLite format 3\0\x10\0", 18) + Bytes(2, version));
  }
  static LockRequest Request(ByteRange range = {0, kLastByte}, bool exclusive = true) {
    LockRequest request;
    request.exclusive = exclusive;
    request.begin = range.begin;
    request.last = range.last;
    return request;
  }
  Errno Lock(size_t i, const LockRequest& request = Request()) {
    return mounts_.Await(mounts_[i]->SetLock(ino_, handles_[i], request, nullptr));
  }
  Errno Unlock(size_t i) {
    return mounts_.Await(mounts_[i]->ClearLock(ino_, handles_[i], Request()));
  }
  Errno Connect(size_t i, uint64_t process = 0) {
    LockRequest request = Request(sqlite_locks::kSharedRange, /*exclusive=*/false);
    request.owner = process;
    return Lock(i, request);
  }
  // Cuts mount 0 off until mount 1 has the lock.
  void TakeOver() {
    mounts_[0].client.SetCutOff(true);
    auto taking = mounts_[1]->SetLock(ino_, handles_[1], Request(), std::make_shared<LockWait>());
    mounts_.Advance(kPastLease);
    ASSERT_TRUE(mounts_.Await(std::move(taking)).ok());
    mounts_[0].client.SetCutOff(false);
  }
  bool Write(size_t i, uint64_t offset, const Bytes& data) {
    return mounts_.Write(i, ino_, handles_[i], offset, data);
  }
  Errno Sync(size_t i) { return mounts_.Await(mounts_[i]->Fsync(ino_, handles_[i], false)); }
  Bytes Stored(Ino ino) {
    mounts_.Advance(kPastLease);
    return mounts_.Read(1, ino, mounts_.Open(1, ino));
  }

  TwoMounts mounts_;
  Ino ino_ = 0;
  std::array<uint64_t, 2> handles_{};
};

TEST_F(LockFenceTest, RevokedHolderNeitherWritesNorReads) {
  Make("....");
  ASSERT_TRUE(Lock(0).ok() && Write(0, 0, "a"));
  TakeOver();
  mounts_[0].kernel.Clear();
  EXPECT_EQ(Sync(0), Errno(ESTALE));
  EXPECT_FALSE(Write(0, 1, "a"));
  ASSERT_TRUE(Write(1, 3, "b"));
  EXPECT_EQ(Stored(ino_), "...b");
  EXPECT_EQ(mounts_.Read(0, ino_, handles_[0]), "E" + std::to_string(ESTALE));
  EXPECT_TRUE(mounts_[0].kernel.pages.contains(ino_));
  EXPECT_EQ(mounts_[0]->DirtyBytes(ino_), 0U);
}

TEST_F(LockFenceTest, NewHandleWorksAndSharesNoPagesWithAStaleOne) {
  Make("....");
  ASSERT_TRUE(Lock(0).ok() && Write(0, 0, "a"));
  TakeOver();
  const auto beside = mounts_.Await(mounts_[0]->Open(ino_, O_RDWR));
  ASSERT_TRUE(beside.ok());
  EXPECT_TRUE(beside->bypass_cache);
  EXPECT_EQ(mounts_.Read(0, ino_, beside->handle), "....");
  EXPECT_TRUE(mounts_.Flush(0, ino_, beside->handle));
  ASSERT_TRUE(mounts_.Await(mounts_[0]->Release(ino_, handles_[0])).ok());
  EXPECT_FALSE(mounts_.Await(mounts_[0]->Open(ino_, O_RDWR))->bypass_cache);
}

TEST_F(LockFenceTest, WritesThatOutliveTheirLockDoNotReachTheNextHolder) {
  Make("....");
  ASSERT_TRUE(Lock(0).ok() && Write(0, 0, "a"));
  mounts_[0].client.SetCutOff(true);
  ASSERT_TRUE(Unlock(0).ok());
  TakeOver();
  EXPECT_EQ(Stored(ino_), "....");
  EXPECT_EQ(Sync(0), Errno(ESTALE));
}

TEST_F(LockFenceTest, OutageCostsHoldersOfDifferentRangesNothing) {
  Make("....");
  ASSERT_TRUE(Lock(0, Request({0, 1})).ok() && Lock(1, Request({2, 3})).ok());
  ASSERT_TRUE(Write(0, 0, "aa") && Write(1, 2, "bb"));
  mounts_[0].client.SetCutOff(true);
  mounts_.Advance(kPastLease);
  mounts_[0].client.SetCutOff(false);
  EXPECT_EQ(Sync(0), Errno(ETIMEDOUT)) << "the background commits that failed meanwhile";
  EXPECT_TRUE(Sync(0).ok());
  EXPECT_EQ(Stored(ino_), "aabb");
}

TEST_F(LockFenceTest, NextHolderDoesNotBuildOnALateCommit) {
  Make("....");
  ASSERT_TRUE(Lock(0).ok());
  TakeOver();
  ASSERT_TRUE(Write(1, 3, "b"));
  handles_[0] = mounts_.Open(0, ino_);  // stands in for a commit that was already in flight
  ASSERT_TRUE(Write(0, 0, "a") && Sync(0).ok());
  EXPECT_EQ(Sync(1), Errno(ESTALE));
  EXPECT_EQ(Stored(ino_), "a...");
}

TEST_F(LockFenceTest, OwnCommitWithALostReplyIsNoForeignWrite) {
  MakeDatabase(1);
  ASSERT_TRUE(Connect(0).ok() && Write(0, 20, "a"));
  mounts_[0].client.LoseNextReply();
  EXPECT_FALSE(Sync(0).ok());
  EXPECT_TRUE(Sync(0).ok());
}

TEST_F(LockFenceTest, WalDatabaseBelongsToOneMountAndIsHandedOverWithItsLog) {
  MakeDatabase(2);
  const Ino wal = mounts_.MakeFile("f-wal", "");
  ASSERT_TRUE(Connect(0).ok());
  ASSERT_TRUE(mounts_.Write(0, wal, mounts_.Open(0, wal), 0, "row"));
  EXPECT_EQ(Connect(1), Errno(EAGAIN));
  ASSERT_TRUE(Unlock(0).ok());
  EXPECT_TRUE(Connect(1).ok());
  EXPECT_TRUE(Connect(1, /*process=*/2).ok());
  EXPECT_EQ(mounts_.Read(1, wal, mounts_.Open(1, wal)), "row");
}

TEST_F(LockFenceTest, RollbackDatabaseHasReadersOnBothMounts) {
  MakeDatabase(1);
  EXPECT_TRUE(Connect(0).ok());
  EXPECT_TRUE(Connect(1).ok());
}

TEST_F(LockFenceTest, LogIsFencedWithItsDatabase) {
  MakeDatabase(2);
  const Ino wal = mounts_.MakeFile("f-wal", "old");
  ASSERT_TRUE(Connect(0).ok());
  const uint64_t handle = mounts_.Open(0, wal);
  ASSERT_TRUE(mounts_.Write(0, wal, handle, 0, "new"));
  TakeOver();
  EXPECT_EQ(mounts_.Await(mounts_[0]->Flush(wal, handle)), Errno(ESTALE));
  EXPECT_EQ(Stored(wal), "old");
}

}  // namespace
}  // namespace kvfs::fs
