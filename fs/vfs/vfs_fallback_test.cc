// Two of seven nodes are cut off with a mount: of some partitions they are no home.
#include <gtest/gtest.h>

#include "fs/vfs/sides_test_support.h"
#include "kvcore/ring/plan.h"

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

class FormerHomeTest : public FallbackTest {
 protected:
  // The far side's home of the root is cut off, and the others go over to a layout in which it
  // keeps nothing.
  FormerHomeTest() {
    EXPECT_EQ(WriteFile(kNear, kRootIno, "file", Chunks("ab")), 0);
    Sleep(kSecond);
    const auto homes = HomesAt(replication::PlaceOf(keys::DirectoryPk(kRootIno)));
    (void)nodes_.world().bus().Partition({*homes.begin(), nodes_.ClientId(1)});
    node::ClusterNode* const near = nodes_.node(*homes.rbegin() - 1);
    std::vector<ring::Change> changes(1);
    changes[0].kind = ring::Change::Kind::kSet;
    changes[0].member = {.node = *homes.begin(), .weight = 0, .datacentre = "here", .zone = ""};
    auto plan = node::test::Must(ring::PlanChange(near->layouts()->newest(), changes));
    EXPECT_TRUE(
        nodes_.Run(near->ProposeLayout(std::make_shared<const ring::Layout>(std::move(plan.next))))
            .ok());
    Sleep(30 * kSecond);
    EXPECT_EQ(near->layouts()->current().id().number, 2u);
    const Open open = OpenFile(kFar, "/file");
    Write(kFar, open, 0, Chunks("f"));
    Close(kFar, open);
  }
};

TEST_F(FormerHomeTest, WhatItBuildsOnOutlastsAnOverwrite) {
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Chunks("n")), 0);
  Sleep(30 * kSecond);
  Heal();
  EXPECT_GE(Holders('b').size(), 3u);
  EXPECT_EQ(Names(kNear).size(), 2u);
  EXPECT_TRUE(*nodes_.Run(client_->IsWhole(keys::DirectoryPk(kRootIno))));
}

TEST_F(FormerHomeTest, WhatItBuildsOnOutlastsAnUnlink) {
  ASSERT_TRUE(nodes_.Run(vfs_[kNear]->Unlink(kRootIno, "file")).ok());
  Sleep(100 * kSecond);
  EXPECT_FALSE(*nodes_.Run(client_->IsWhole(keys::DirectoryPk(kRootIno))));
  Heal();
  EXPECT_TRUE(ReadFile(kNear, "/file") == Chunks("fb"));
}

}  // namespace
}  // namespace kvfs::fs
