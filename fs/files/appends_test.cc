#include <gtest/gtest.h>

#include <array>
#include <random>

#include "fs/mount/tests/two_mounts_test_support.h"

namespace kvfs::fs {
namespace {

class AppendsTest : public ::testing::Test {
 protected:
  void Start(const Bytes& content) {
    ino_ = mounts_.MakeFile("log" + std::to_string(content.size()), content);
    handles_ = {mounts_.Open(0, ino_), mounts_.Open(1, ino_)};
  }
  void Append(size_t mount, const Bytes& data, bool may_continue = false) {
    const WriteOptions options{.append = true, .may_continue = may_continue};
    ASSERT_TRUE(mounts_.Await(mounts_[mount]->Write(ino_, handles_[mount], 0, data, options)).ok());
  }
  bool Flush(size_t mount) { return mounts_.Flush(mount, ino_, handles_[mount]); }
  Bytes Read(size_t mount) { return mounts_.Read(mount, ino_, handles_[mount]); }
  Bytes Reopened(size_t mount) { return mounts_.Read(mount, ino_, mounts_.Open(mount, ino_)); }

  TwoMounts mounts_;
  Ino ino_ = 0;
  std::array<uint64_t, 2> handles_{};
};

TEST_F(AppendsTest, LandInCommitOrderForFilesOfAnySize) {
  mounts_[0].client.SetDeaf(true);
  std::mt19937 random(1);
  for (const size_t size : {0u, 4090u, 5000u, 131'070u, 400'000u}) {
    Bytes expected(size, 'x');
    Start(expected);
    std::array<Bytes, 2> buffered;
    for (int i = 0; i < 60; ++i) {
      const size_t mount = random() % 2;
      const Bytes data(1 + random() % (i % 10 == 0 ? 50'000 : 100), static_cast<char>('0' + i));
      Append(mount, data);
      buffered[mount] += data;
      if (random() % 2 == 0) {
        ASSERT_TRUE(Flush(mount));
        expected += std::exchange(buffered[mount], {});
      }
    }
    ASSERT_TRUE(Flush(0) && Flush(1));
    expected += buffered[0] + buffered[1];
    EXPECT_TRUE(Reopened(0) == expected) << size;
    EXPECT_TRUE(Reopened(1) == expected) << size;
  }
}

TEST_F(AppendsTest, BufferedAppendIsReadBehindAnotherMountsAppend) {
  Start("0,");
  Append(0, "mine,");
  Append(1, "theirs,");
  ASSERT_TRUE(Flush(1));
  mounts_.Advance(10'000);
  EXPECT_EQ(Read(0), "0,theirs,mine,");
  EXPECT_TRUE(mounts_[0].kernel.pages.contains(ino_));
}

TEST_F(AppendsTest, LeaveNoHoleAfterAnotherMountTruncates) {
  Start("old lines,");
  Append(0, "new");
  SetAttrRequest empty;
  empty.set_size = true;
  ASSERT_TRUE(mounts_.Await(mounts_[1]->SetAttr(ino_, empty, mounts_.who)).ok());
  ASSERT_TRUE(Flush(0));
  EXPECT_EQ(Reopened(1), "new");
}

TEST_F(AppendsTest, PositionalWritesKeepTheirOffsets) {
  Start("0123");
  Append(0, "aa");
  ASSERT_TRUE(mounts_.Write(0, ino_, handles_[0], 0, "H"));
  ASSERT_TRUE(mounts_.Write(0, ino_, handles_[0], 9, "T"));
  Append(1, "bbb");
  ASSERT_TRUE(Flush(1) && Flush(0));
  EXPECT_EQ(Reopened(1), "H123bbbaaT");
}

TEST_F(AppendsTest, CommitWithUnknownOutcomeIsNotRepeated) {
  Start("0,");
  Append(0, "once,");
  mounts_[0].client.LoseNextReply();
  EXPECT_FALSE(Flush(0));
  Append(0, "next");
  ASSERT_TRUE(Flush(0));
  EXPECT_EQ(Reopened(1), "0,once,next");
  EXPECT_EQ(mounts_[0]->GetStats().files.dirty_bytes, 0u);
}

TEST_F(AppendsTest, CommitThatFailedIsRepeated) {
  Start("0,");
  Append(0, "once,");
  mounts_[0].client.SetCutOff(true);
  EXPECT_FALSE(Flush(0));
  mounts_[0].client.SetCutOff(false);
  ASSERT_TRUE(Flush(0));
  EXPECT_EQ(Reopened(1), "0,once,");
}

TEST_F(AppendsTest, CloseOfAnotherHandleDoesNotSplitAWrite) {
  Start("0,");
  const uint64_t other = mounts_.Open(0, ino_);
  Append(0, "first half ", /*may_continue=*/true);
  Task<Errno> closing = mounts_[0]->Flush(ino_, other);
  Append(1, "theirs,");
  EXPECT_TRUE(Flush(1));
  Append(0, "second half");
  EXPECT_TRUE(mounts_.Await(std::move(closing)).ok());
  EXPECT_EQ(Reopened(1), "0,theirs,first half second half");
}

}  // namespace
}  // namespace kvfs::fs
