// A network partition heals briefly and returns. The mount without a quorum must go on reading and
// writing, however far the merge has got, although it never reaches all replicas at once.
#include <gtest/gtest.h>

#include <string>
#include <tuple>

#include "fs/mount/tests/sides_test_support.h"

namespace kvfs::fs {
namespace {

// Bytes that the far mount commits before the link returns, and milliseconds for which it stays.
using Timing = std::tuple<size_t, int64_t>;

class SecondCut : public SidesTest, public ::testing::WithParamInterface<Timing> {
 protected:
  void WriteAcrossBriefHealing(bool does_far_begin) {
    const auto [head_bytes, millis] = GetParam();
    const Bytes near_text(2000, 'n');
    const Bytes far_text = Bytes(head_bytes, 'f') + "tail";
    ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Bytes(3000, 'o')), 0);
    ASSERT_NE(Walk(kFar, "/file"), 0U);
    Sleep(kSecond);
    Cut();
    Open open;
    for (const bool is_far : {does_far_begin, !does_far_begin}) {
      if (is_far) {
        ASSERT_EQ(Create(kFar, kRootIno, "file", &open), 0);
        Write(kFar, open, 0, far_text.substr(0, head_bytes));
        Publish(kFar, open);
      } else {
        ASSERT_EQ(WriteFile(kNear, kRootIno, "file", near_text), 0);
      }
      Sleep(kSecond);
    }
    Mend();
    (void)nodes_.world().bus().Partition({2});
    Sleep(millis * 1000);
    Cut();

    const int64_t began = Now();
    Write(kFar, open, head_bytes, "tail");
    Close(kFar, open);
    EXPECT_LT(Now() - began, 5 * kSecond);

    Heal();
    std::set<Bytes> contents;
    for (const std::string& name : Names(kNear)) {
      contents.insert(ReadFile(kNear, "/" + name));
    }
    EXPECT_TRUE(contents.contains(near_text));
    EXPECT_TRUE(contents.contains(far_text));
  }
};

TEST_P(SecondCut, EarlierWriterGoesOn) { WriteAcrossBriefHealing(/*does_far_begin=*/true); }
TEST_P(SecondCut, LaterWriterGoesOn) { WriteAcrossBriefHealing(/*does_far_begin=*/false); }

INSTANTIATE_TEST_SUITE_P(All, SecondCut,
                         ::testing::Combine(::testing::Values(0, 1000, 400'000),
                                            ::testing::Values(300, 1000, 2000, 4000, 20'000)),
                         [](const auto& one) {
                           return std::to_string(std::get<0>(one.param)) + "Bytes" +
                                  std::to_string(std::get<1>(one.param)) + "Millis";
                         });

// The majority merges the far replica's branch, but that replica does not hear of it.
class UnconfirmedMerge : public SidesTest {
 protected:
  void MergeAndLeaveOnlyTheHolderOut(const std::string& name) {
    Cut();
    ASSERT_EQ(WriteFile(kFar, kRootIno, name, "in the branch"), 0);
    for (const env::NodeId node : {1, 2}) {
      nodes_.world().bus().SetLink(node, 3,
                                   {.min_delay_micros = 50'000, .max_delay_micros = 50'000});
    }
    Mend();
    const int64_t deadline = Now() + 30 * kSecond;
    while (Walk(kNear, "/" + name) == 0) {
      ASSERT_LT(Now(), deadline);
      Sleep(1000);
    }
    (void)nodes_.world().bus().Partition({3});
    ASSERT_EQ(ReadFile(kFar, "/" + name), "in the branch");
  }
  void ReturnToTheHolder() {
    Mend();
    Cut();
    Sleep(3 * kSecond);
  }
};

TEST_F(UnconfirmedMerge, MountReadsTheBranchAgain) {
  MergeAndLeaveOnlyTheHolderOut("file");
  ReturnToTheHolder();
  EXPECT_EQ(ReadFile(kFar, "/file"), "in the branch");
}

TEST_F(UnconfirmedMerge, LaterWritesAreReplayedOnTheBranch) {
  MergeAndLeaveOnlyTheHolderOut("file");
  ASSERT_EQ(WriteFile(kFar, kRootIno, "file", "in the trunk"), 0);
  ReturnToTheHolder();
  EXPECT_EQ(ReadFile(kFar, "/file"), "in the trunk");
  ASSERT_EQ(WriteFile(kFar, kRootIno, "file", "last"), 0);
  Heal();
  EXPECT_EQ(Names(kNear), std::set<std::string>{"file"});
  EXPECT_EQ(ReadFile(kNear, "/file"), "last");
}

TEST_F(UnconfirmedMerge, SecondMergeIsUnconfirmedToo) {
  MergeAndLeaveOnlyTheHolderOut("first");
  Mend();
  MergeAndLeaveOnlyTheHolderOut("second");
  ReturnToTheHolder();
  EXPECT_EQ(Names(kFar), (std::set<std::string>{"first", "second"}));
}

TEST_F(UnconfirmedMerge, ReplicaWithoutTheBranchIsNotRead) {
  ASSERT_EQ(WriteFile(kFar, kRootIno, "file", "old"), 0);
  Sleep(kSecond);
  Cut();
  ASSERT_EQ(WriteFile(kFar, kRootIno, "file", "new"), 0);
  (void)nodes_.world().bus().Partition({2});
  nodes_.world().bus().Mend(1, 3);
  nodes_.world().bus().Mend(3, 1);
  Sleep(20 * kSecond);
  ASSERT_EQ(ReadFile(kNear, "/file"), "new");
  ASSERT_EQ(ReadFile(kFar, "/file"), "new");
  const Ino file = Walk(kFar, "/file");

  Mend();
  (void)nodes_.world().bus().Partition({2, nodes_.ClientId(kFar)});
  Sleep(3 * kSecond);
  const auto opened = nodes_.Run(vfs_[kFar]->Open(file, O_RDONLY));
  ASSERT_FALSE(opened.ok());
  EXPECT_EQ(opened.error().value(), ETIMEDOUT);
}

}  // namespace
}  // namespace kvfs::fs
