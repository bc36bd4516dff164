// The far side's home of the root is cut off, and the others go over to a layout in which it keeps
// nothing: as a member without weight, or as none.
#include <gtest/gtest.h>

#include "fs/gc/reference_sweeper.h"
#include "fs/mount/tests/sides_test_support.h"
#include "kvcore/ring/plan.h"

namespace kvfs::fs {
namespace {

using Kind = ring::Change::Kind;

constexpr std::string_view kMany = "ABCDEFGHIJKLMNOPQRSTUVWXYZ";

class FormerHomeTest : public SidesTest, public ::testing::WithParamInterface<Kind> {
 protected:
  FormerHomeTest() : SidesTest(4, /*gossip=*/true) {
    EXPECT_EQ(WriteFile(kNear, kRootIno, "file", Chunks("ab")), 0);
    Sleep(kSecond);
    const auto homes = HomesAt(replication::PlaceOf(keys::DirectoryPk(kRootIno)));
    former_ = *homes.begin();
    (void)nodes_.world().bus().Partition({former_, nodes_.ClientId(1)});
    near_ = nodes_.node(*homes.rbegin() - 1);
  }
  void ChangeLayout() {
    std::vector<ring::Change> changes(1);
    changes[0].kind = GetParam();
    changes[0].member = {.node = former_, .weight = 0, .datacentre = "here", .zone = ""};
    auto plan = node::test::Must(ring::PlanChange(near_->layouts()->newest(), changes));
    EXPECT_TRUE(
        nodes_.Run(near_->ProposeLayout(std::make_shared<const ring::Layout>(std::move(plan.next))))
            .ok());
    Sleep(30 * kSecond);
    EXPECT_EQ(near_->layouts()->current().id().number, 2u);
  }
  void WriteFar(std::string_view letters, uint64_t offset = 0) {
    const Open open = OpenFile(kFar, "/file");
    Write(kFar, open, offset, Chunks(letters));
    Close(kFar, open);
  }
  // So that handing chunks over takes longer than merging a branch.
  void MendSlowly() {
    for (env::NodeId node = 1; node <= nodes_.nodes(); ++node) {
      nodes_.world().bus().SetLink(former_, node,
                                   {.min_delay_micros = 200'000, .max_delay_micros = 210'000});
    }
    Mend();
  }
  bool IsWhole() { return *nodes_.Run(client_->IsWhole(keys::DirectoryPk(kRootIno))); }
  std::set<Bytes> Contents() {
    std::set<Bytes> contents;
    for (const std::string& name : Names(kNear)) {
      contents.insert(ReadFile(kNear, "/" + name));
    }
    return contents;
  }

  env::NodeId former_ = 0;
  node::ClusterNode* near_ = nullptr;
};

TEST_P(FormerHomeTest, WhatItBuildsOnOutlastsAnOverwrite) {
  ChangeLayout();
  WriteFar("f");
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Chunks("n")), 0);
  Sleep(30 * kSecond);
  Heal();
  EXPECT_GE(Holders('b').size(), 3u);
  EXPECT_TRUE(Contents() == std::set({Chunks("n"), Chunks("fb")}));
  EXPECT_TRUE(IsWhole());
}

TEST_P(FormerHomeTest, WhatItBuildsOnOutlastsAnUnlink) {
  ChangeLayout();
  WriteFar("f");
  ASSERT_TRUE(nodes_.Run(vfs_[kNear]->Unlink(kRootIno, "file")).ok());
  Sleep(100 * kSecond);
  EXPECT_FALSE(IsWhole());
  Heal();
  EXPECT_TRUE(ReadFile(kNear, "/file") == Chunks("fb"));
}

TEST_P(FormerHomeTest, ItsChunksComeBeforeItsBranch) {
  ChangeLayout();
  WriteFar(kMany);
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Chunks("n")), 0);
  MendSlowly();
  for (int look = 0; look < 100; ++look) {  // who meets the conflict resolves it
    ReadFile(kNear, "/file");
    Sleep(kSecond / 2);
  }
  EXPECT_TRUE(Contents() == std::set({Chunks("n"), Chunks(kMany)}));
}

TEST_P(FormerHomeTest, AConflictWaitsForChunksThatItStillHas) {
  WriteFar(kMany);
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Chunks("n")), 0);
  MendSlowly();
  nodes_.world().scheduler().RunUntil([&] {
    return !*nodes_.node(former_ - 1)->replica()->branches.Contains(keys::DirectoryPk(kRootIno));
  });
  (void)nodes_.world().bus().Partition({former_, nodes_.ClientId(1)});
  ChangeLayout();
  ReadFile(kNear, "/file");
  Heal();
  ReadFile(kNear, "/file");
  EXPECT_TRUE(Contents() == std::set({Chunks("n"), Chunks(kMany)}));
}

TEST_P(FormerHomeTest, LateReturnBringsBackChunksThatTheOthersHaveDropped) {
  ASSERT_TRUE(Holders('a').contains(former_));
  ChangeLayout();
  WriteFar("f", Chunks("a").size());
  Sleep(600 * kSecond);
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Chunks("n")), 0);
  Sleep(30 * kSecond);
  ASSERT_EQ(Holders('a').size() == 1, GetParam() == Kind::kLeave);
  MendSlowly();
  ReferenceSweeper sweeper(client_, nodes_.world().machine(nodes_.nodes()).env());
  for (int look = 0; look < 200; ++look) {  // a reader resolves the conflict as soon as it can
    ReadFile(kNear, "/file");
    (void)nodes_.Run(sweeper.SweepPartitions(0, UINT32_MAX)).ok();
    Sleep(kSecond / 4);
  }
  EXPECT_TRUE(Contents() == std::set({Chunks("n"), Chunks("af")}));
  EXPECT_TRUE(IsWhole());
}

TEST_P(FormerHomeTest, OnlyAMemberIsWaitedForWithoutEnd) {
  ChangeLayout();
  Sleep(600 * kSecond);
  EXPECT_EQ(IsWhole(), GetParam() == Kind::kLeave);
}

INSTANTIATE_TEST_SUITE_P(, FormerHomeTest, ::testing::Values(Kind::kSet, Kind::kLeave),
                         [](const auto& test) {
                           return test.param == Kind::kSet ? "Drained" : "TakenOut";
                         });

}  // namespace
}  // namespace kvfs::fs
