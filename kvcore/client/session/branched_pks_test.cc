#include "kvcore/client/session/branched_pks.h"

#include <gtest/gtest.h>

#include "kvcore/env/sim/sim_world.h"

namespace kvfs::client {
namespace {

using replication::OpId;

constexpr uint32_t kCluster = 7;
constexpr char kPath[] = "/data/kvfs.session";

class BranchedPksTest : public ::testing::Test {
 protected:
  BranchedPksTest() {
    EXPECT_TRUE(files()->CreateDirectory("/data").ok());
    EXPECT_TRUE(files()->SyncDirectory("/").ok());
    Restart();
  }

  env::FileSystem* files() { return world_.machine(0).env().files; }
  // As after kill -9: the old table is not closed.
  std::vector<SessionRecord> Restart(uint32_t cluster = kCluster) {
    pins_.emplace(BranchedPksOptions{.max_pks = 2, .directory = "/data"}, files());
    return pins_->Load(cluster).value();
  }
  env::NodeId HolderOf(const Bytes& pk) {
    return pins_->Find(pk).value_or(BranchedPks::Pin()).holder;
  }
  std::vector<uint64_t> Remove(const Bytes& pk) {
    return pins_->Remove(pk, pins_->Find(pk)->generation);
  }

  env::sim::SimWorld world_{{.seed = 1, .machines = 1}};
  std::optional<BranchedPks> pins_;
};

TEST_F(BranchedPksTest, PinsSurviveTheProcess) {
  pins_->Note("kept", 3, {9, 1});
  pins_->Note("merged", 2, {9, 2});
  Remove("merged");
  Restart();
  EXPECT_EQ(HolderOf("kept"), 3u);
  EXPECT_EQ(pins_->Find("kept")->writes, (std::vector<OpId>{{9, 1}}));
  EXPECT_EQ(HolderOf("merged"), 0u);
  Remove("kept");
  EXPECT_FALSE(*files()->Exists(kPath));
}

TEST_F(BranchedPksTest, OnlyANewHolderNeedsASync) {
  pins_->Note("pk", 3, {9, 1});
  EXPECT_TRUE(pins_->NeedsSync());
  ASSERT_TRUE(pins_->Sync().ok());
  pins_->Note("pk", 3, {9, 2});
  EXPECT_FALSE(pins_->NeedsSync());
}

TEST_F(BranchedPksTest, WriteDuringAMergeKeepsThePin) {
  pins_->Note("pk", 3, {9, 1});
  ASSERT_TRUE(pins_->Keep("pk", 1));
  const uint64_t before_merge = pins_->Find("pk")->generation;
  pins_->Note("pk", 3, {9, 2});
  pins_->Unpin("pk", before_merge);
  EXPECT_TRUE(pins_->Remove("pk", before_merge).empty());
  EXPECT_EQ(HolderOf("pk"), 3u);
  EXPECT_EQ(Remove("pk"), std::vector<uint64_t>{1});
}

TEST_F(BranchedPksTest, KeysBeyondTheBoundShareOnePin) {
  for (const char* pk : {"a", "b", "c"}) {
    pins_->Note(pk, 3, {9, 1});
  }
  Restart();
  Remove("a");
  EXPECT_EQ(HolderOf("c"), 3u);
  Remove("b");
  EXPECT_EQ(HolderOf("c"), 0u);
}

TEST_F(BranchedPksTest, LogStaysSmall) {
  for (uint64_t sequence = 1; sequence <= 20'000; ++sequence) {
    pins_->Note("pk", 3, {9, sequence});
  }
  EXPECT_LT(*files()->FileSize(kPath), 100'000u);
  Restart();
  EXPECT_EQ(pins_->Find("pk")->writes.back().sequence, 20'000u);
}

TEST_F(BranchedPksTest, TornTailIsDropped) {
  pins_->Note("a", 3);
  pins_->Note("b", 3);
  const Bytes whole = *files()->ReadFile(kPath);
  ASSERT_TRUE(files()
                  ->WriteFileAtomically("/data", kSessionLogName, whole.substr(0, whole.size() - 1))
                  .ok());
  Restart();
  pins_->Note("c", 2);
  Restart();
  EXPECT_EQ(HolderOf("a"), 3u);
  EXPECT_EQ(HolderOf("b"), 0u);
  EXPECT_EQ(HolderOf("c"), 2u);
}

TEST_F(BranchedPksTest, LogOfAnotherClusterIsIgnored) {
  pins_->Note("pk", 3);
  Restart(kCluster + 1);
  EXPECT_EQ(HolderOf("pk"), 0u);
}

// The bytes are those of doc/formats/session.md; later releases must read them.
TEST_F(BranchedPksTest, FormatIsStable) {
  const SessionRecord written{.pk = "w", .written = {{5, 2}, 300}};
  pins_->Note("pk", 3, {9, 1});
  pins_->Close({written});
  EXPECT_EQ(ToHex(*files()->ReadFile(kPath)),
            "9251d1d3100177000000000000000000000502ac02"
            "7b6e1e321002706b03090000000000000001000000");
  EXPECT_EQ(Restart(), std::vector<SessionRecord>{written});
}

}  // namespace
}  // namespace kvfs::client
