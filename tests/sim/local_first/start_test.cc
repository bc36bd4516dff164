// Starting, restarting and catching up, and enabling the journal in a cluster.
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

TEST_F(LocalFirst, MachinesThatAllLostPowerStartAlone) {
  Write(kA, "f", "before");
  Sleep(5 * kSecond);
  for (const size_t machine : {kA, kB, kC}) {
    nodes_.CutPower(machine);
  }
  Boot(kC);
  EXPECT_EQ(Read(kC, "f"), "before");
  Write(kC, "g", "alone");
  Boot(kA);
  Boot(kB);
  Heal();
  EXPECT_EQ(Read(kA, "g"), "alone");
  EXPECT_FALSE(JournalOf(kA).HasUnmergedRecords());
}

TEST_F(LocalFirst, ManyStartsOfflineLoseNothing) {
  constexpr size_t kStarts = 24;
  Isolate(kA);
  for (size_t start = 0; start < kStarts; ++start) {
    nodes_.Kill(kA);
    Boot(kA);
    Write(kA, "f" + std::to_string(start), "new");
    Write(kA, "same", std::to_string(start));
  }
  Heal();
  EXPECT_EQ(Names(kB).size(), kStarts + 1);
  EXPECT_EQ(Read(kQuorum, "same"), std::to_string(kStarts - 1));
}

TEST_F(LocalFirst, JournalIsEmptyOnceAllMembersHaveIt) {
  Isolate(kC);
  MakeDirectory(kA, "d");
  Write(kA, "d/f", Chunks("a"));
  Seal(kA);
  Write(kA, "d/f", Chunks("b"));
  Sleep(20 * kSecond);
  EXPECT_GT(CountKeys(kA, journal::Table::kRecord), 0);  // for C
  const journal::PeerLag lag = JournalOf(kA).Summarize().peers.back();
  EXPECT_FALSE(lag.is_reachable);
  EXPECT_EQ(lag.behind.changes, CountKeys(kA, journal::Table::kRecord));
  EXPECT_GT(lag.behind.bytes, 2 * kChunkBytes);
  Heal();
  for (const size_t machine : {kA, kB, kC}) {
    for (const auto table : {journal::Table::kRecord, journal::Table::kDrop}) {
      EXPECT_EQ(CountKeys(machine, table), 0) << machine << static_cast<char>(table);
    }
  }
}

TEST_F(LocalFirst, WipedMachineIsServedByOthersUntilItHasItsTree) {
  nodes_.Kill(kC);
  nodes_.LoseDisk(kC);
  Write(kA, "f", "merged without C");
  AwaitMerge(kA);
  HoldBackStream(kC);
  Boot(kC);
  EXPECT_FALSE(Within(40 * kSecond, [&] { return JournalOf(kC).mode() == Mode::kLocal; }));
  EXPECT_EQ(Read(kC, "f"), "merged without C");
  Heal();
  EXPECT_EQ(JournalOf(kC).mode(), Mode::kLocal);
}

TEST_F(LocalFirst, WipedMachineCopiesTheTree) {
  MakeDirectory(kA, "d");
  Write(kA, "d/f", Chunks("a"));
  Sleep(20 * kSecond);
  nodes_.Kill(kC);
  nodes_.LoseDisk(kC);
  Boot(kC);
  EXPECT_EQ(Read(kC, "d/f"), Chunks("a"));
  EXPECT_TRUE(Within(20 * kSecond, [&] { return JournalOf(kC).mode() == Mode::kLocal; }));
  Write(kA, "d/g", "later");
  EXPECT_TRUE(Within(kSecond, [&] { return Read(kC, "d/g") == "later"; }));
  Sleep(120 * kSecond);
  Isolate(kC);
  EXPECT_EQ(Read(kC, "d/f"), Chunks("a"));
}

// ---- Enabling ----

SimNodes NodesWithRules(size_t count, const AdjustNode& adjust = {}) {
  return SimNodes(5, count, /*shuffle=*/true, /*gossip=*/false, /*members=*/0, 1,
                  WithRules(adjust));
}

Status EnableOn(SimNodes* nodes) { return nodes->Run(nodes->node(0)->journal()->EnableCluster()); }

TEST(LocalFirstCluster, IsRefusedWithMoreNodesThanReplicas) {
  SimNodes nodes = NodesWithRules(4);
  EXPECT_THAT(EnableOn(&nodes).message(), HasSubstr("--replicas all"));
  EXPECT_FALSE(nodes.node(0)->journal()->is_enabled());
}

TEST(LocalFirstCluster, AsksAgainIfTheFirstRequestFails) {
  SimNodes nodes = NodesWithRules(3);
  (void)nodes.world().bus().Partition({3});
  auto enabling = nodes.node(0)->journal()->EnableCluster();
  nodes.world().RunFor(2 * kSecond);
  nodes.world().bus().MendAll();
  EXPECT_TRUE(nodes.Run(std::move(enabling)).ok());
}

TEST(LocalFirstCluster, NeedsAllNodesOnce) {
  SimNodes nodes = NodesWithRules(3);
  nodes.Kill(2);
  EXPECT_THAT(EnableOn(&nodes).message(), HasSubstr("node 3 does not answer"));
  nodes.world().RunFor(5 * kSecond);
  EXPECT_FALSE(nodes.node(0)->journal()->is_enabled());
  EXPECT_FALSE(nodes.node(1)->journal()->is_enabled());
}

}  // namespace
}  // namespace kvfs::sim
