#include "fs/mount/coherence/late_replies.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "fs/mount/coherence/kernel_names.h"
#include "tests/support/step_env.h"

namespace kvfs::fs {
namespace {

class LateRepliesTest : public ::testing::Test {
 protected:
  static constexpr Ino kInode = 7;

  Task<void> CheckName(EntryName entry) {
    checked_.push_back(std::move(entry.name));
    co_return;
  }

  testing::StepEnv steps_;
  env::TaskSet tasks_{&steps_};
  std::vector<Ino> forgotten_;
  std::vector<Bytes> checked_;
  LateReplies replies_{{.is_on = true,
                        .clock = &steps_,
                        .tasks = &tasks_,
                        .forget_inode = [this](Ino ino) { forgotten_.push_back(ino); },
                        .check_name = std::bind_front(&LateRepliesTest::CheckName, this)}};
};

TEST_F(LateRepliesTest, AChangeIsRepeatedOnlySoonAfterAReplyAboutTheSameInode) {
  EXPECT_FALSE(replies_.NoteChange(kInode));
  replies_.NoteReply(kInode, replies_.Mark());
  EXPECT_FALSE(replies_.NoteChange(kInode + 1));
  steps_.Advance(999'000);
  EXPECT_TRUE(replies_.NoteChange(kInode));
  steps_.Advance(2'000);
  EXPECT_FALSE(replies_.NoteChange(kInode));
  EXPECT_TRUE(forgotten_.empty());
}

TEST_F(LateRepliesTest, AReplyThatWasReadBeforeAChangeIsInvalidatedHoweverLongItTook) {
  const uint64_t mark = replies_.Mark();
  EXPECT_FALSE(replies_.NoteChange(kInode));
  steps_.Advance(60'000'000);
  replies_.NoteReply(kInode, mark);
  replies_.NoteReply({kInode, "name"}, mark);
  replies_.NoteReply({kInode + 1, "unchanged"}, mark);
  for (int millis = 0; millis < 50; ++millis) {
    steps_.Advance(1'000);
  }
  EXPECT_THAT(forgotten_, ::testing::ElementsAre(kInode, kInode));
  steps_.Advance(60'000'000);
  EXPECT_THAT(checked_, ::testing::ElementsAre("name", "name", "name"));
}

TEST(KernelNames, AnAbsentNameIsKnownUntilItIsReturnedForInvalidation) {
  KernelNames names;
  std::set<EntryName> dropped;
  for (size_t i = 0; i < 2 * KernelNames::kAbsentNames; ++i) {
    dropped.merge(names.AddAbsent({kRootIno, std::to_string(i)}));
  }
  EXPECT_EQ(dropped.size(), KernelNames::kAbsentNames);
  for (size_t i = 0; i < 2 * KernelNames::kAbsentNames; ++i) {
    const EntryName entry{kRootIno, std::to_string(i)};
    ASSERT_NE(names.Contains(entry), dropped.contains(entry)) << i;
  }
}

TEST(KernelNames, ADirectoryListsItsPresentAndAbsentNamesUntilItIsEvicted) {
  KernelNames names;
  EXPECT_TRUE(names.AddAbsent({5, "made"}).empty());
  EXPECT_TRUE(names.AddAbsent({5, "missing"}).empty());
  EXPECT_TRUE(names.AddAbsent({6, "elsewhere"}).empty());
  names.Add({5, "made"}, {.ino = 9, .home = 5});
  EXPECT_EQ(names.NamesIn(5), (std::map<Bytes, Ino>{{"made", 9}, {"missing", 0}}));
  names.Forget(9);
  names.Forget(5);
  EXPECT_TRUE(names.NamesIn(5).empty());
  EXPECT_TRUE(names.Contains({6, "elsewhere"}));
}

}  // namespace
}  // namespace kvfs::fs
