// Two of seven nodes are cut off with a mount: of some partitions they are no home.
#include <gtest/gtest.h>

#include "fs/mount/tests/sides_test_support.h"

namespace kvfs::fs {
namespace {

constexpr std::string_view kLetters = "abcdefghijklmnop";

class FallbackTest : public SidesTest {
 protected:
  FallbackTest() : SidesTest(7) {
    const auto homes = HomesAt(replication::PlaceOf(keys::DirectoryPk(kRootIno)));
    env::NodeId other = 1;
    while (homes.contains(other)) {
      ++other;
    }
    far_ = {*homes.begin(), other};
  }

  void CutTwo() {
    (void)nodes_.world().bus().Partition({*far_.begin(), *far_.rbegin(), nodes_.ClientId(1)});
  }
  bool IsHomeless(char letter) const {
    return std::ranges::none_of(HomesOf(letter),
                                [&](env::NodeId home) { return far_.contains(home); });
  }

  std::set<env::NodeId> far_;
};

TEST_F(FallbackTest, ChunksAreKeptTwiceReadAndHandedOver) {
  ASSERT_TRUE(std::ranges::any_of(kLetters, [&](char letter) { return IsHomeless(letter); }));
  CutTwo();
  ASSERT_EQ(WriteFile(kFar, kRootIno, "file", Chunks(kLetters)), 0);
  Sleep(100 * kSecond);  // nodes have looked for what is not theirs
  for (const char letter : kLetters) {
    EXPECT_EQ(Holders(letter), far_) << letter;
  }
  EXPECT_TRUE(ReadFile(kFar, "/file") == Chunks(kLetters));
  Heal();
  Sleep(100 * kSecond);
  for (const char letter : kLetters) {
    EXPECT_EQ(Holders(letter), HomesOf(letter)) << letter;
  }
  EXPECT_TRUE(ReadFile(kNear, "/file") == Chunks(kLetters));
}

TEST_F(FallbackTest, AHomeThatStaysAwayDoesNotHoldUpTheOthers) {
  const char homeless =
      *std::ranges::find_if(kLetters, [&](char letter) { return IsHomeless(letter); });
  const env::NodeId dead = *HomesOf(homeless).begin();
  CutTwo();
  ASSERT_EQ(WriteFile(kFar, kRootIno, "file", Chunks(kLetters)), 0);
  nodes_.Kill(dead - 1);
  Heal();
  for (const char letter : kLetters) {
    std::set<env::NodeId> living = HomesOf(letter);
    living.erase(dead);
    EXPECT_TRUE(std::ranges::includes(Holders(letter), living)) << letter;
  }
  Sleep(100 * kSecond);
  EXPECT_EQ(Holders(homeless).size(), 4u);
}

TEST_F(FallbackTest, DirectoriesAreMadeWithinReach) {
  CutTwo();
  Sleep(kSecond);  // for so long a node that has answered counts as there
  for (const char letter : kLetters) {
    const auto made = nodes_.Run(vfs_[kFar]->MakeDirectory(kRootIno, Bytes(1, letter), 0755, who_));
    ASSERT_TRUE(made.ok()) << letter << ": errno " << made.error().value();
    ASSERT_EQ(WriteFile(kFar, made->attr.ino, "file", "far"), 0);
  }
  Heal();
  for (const char letter : kLetters) {
    EXPECT_EQ(ReadFile(kNear, std::string("/") + letter + "/file"), "far");
  }
}

}  // namespace
}  // namespace kvfs::fs
