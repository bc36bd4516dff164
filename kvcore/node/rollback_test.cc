// Cluster uids, and a node whose disk was rolled back in place, on simulated nodes.
#include <gtest/gtest.h>

#include <map>
#include <string>

#include "kvcore/node/own_cluster.h"
#include "kvcore/node/sim_nodes_test_support.h"
#include "tests/support/units.h"

namespace kvfs::node {
namespace {

using test::Must;
using test::SimNodes;

// By default a cluster of one node, so that no other replica remembers what the disk forgets.
class RollbackTest : public ::testing::Test {
 protected:
  using Disk = std::map<std::string, Bytes>;

  explicit RollbackTest(size_t nodes = 1) : cluster_(1, nodes) {}

  // Stops the node and returns its files.
  Disk Stop() {
    cluster_.Kill(0);
    cluster_.world().RunFor(5 * kSecond);
    cluster_.Bury();
    return Snapshot();
  }
  // LOCK is left out, as after a restore by rsync.
  Disk Snapshot() {
    Disk disk;
    for (const std::string& name : Must(files().List("/disk0"))) {
      if (name != "LOCK") {
        disk[name] = Must(files().ReadFile("/disk0/" + name));
      }
    }
    return disk;
  }
  void Start() {
    cluster_.Start(0);
    cluster_.world().RunFor(5 * kSecond);
    ASSERT_TRUE(cluster_.AllUp());
    ASSERT_TRUE(cluster_.Run(cluster_.node(0)->CompareLayouts(kSecond)).ok());  // as kvfsd does
    cluster_.world().RunFor(5 * kSecond);
  }
  void RollBackTo(const Disk& backup) {
    for (const auto& [name, bytes] : Stop()) {
      ASSERT_TRUE(files().Unlink("/disk0/" + name).ok());
    }
    for (const auto& [name, bytes] : backup) {
      ASSERT_TRUE(files().WriteFileAtomically("/disk0", name, bytes).ok());
    }
    Start();
  }
  // Returns the dot of a write.
  client::VersionId Write() {
    client::Commit commit;
    commit.txns.push_back(test::Put("pk", "ck", "value"));
    const auto result = cluster_.Run(cluster_.AnotherClient()->Submit(std::move(commit)));
    EXPECT_TRUE(result.status.ok()) << result.status.ToString();
    return result.versions.at(0);
  }
  env::FileSystem& files() { return cluster_.world().files(); }

  SimNodes cluster_;
};

TEST_F(RollbackTest, DotsGoOnAboveTheForgottenOnes) {
  const Disk backup = Stop();
  Start();
  const client::VersionId forgotten = Write();
  RollBackTo(backup);
  const client::VersionId next = Write();
  EXPECT_EQ(next.high, forgotten.high);  // a new epoch at every start would make contexts grow
  EXPECT_GT(next.low, forgotten.low);
}

TEST_F(RollbackTest, ClockBehindTheStoreRenewsTheEpoch) {
  Stop();
  Start();
  Write();
  const Disk backup = Stop();
  Start();
  const client::VersionId forgotten = Write();
  cluster_.world().machine(0).clock().JumpWall(-3600 * kSecond * 1000);
  RollBackTo(backup);
  EXPECT_NE(Write().high, forgotten.high);
}

TEST_F(RollbackTest, RestoredCounterDoesNotRepeatItsInodeBlocks) {
  client::ClusterClientOptions options = SimNodes::ClientOptions();
  options.inode_gap = 1u << 26;
  const auto allocate = [&] {
    return Must(cluster_.Run(cluster_.AnotherClient(0, options)->AllocateInode()));
  };
  (void)allocate();  // as the mount does that begins a cluster
  const Disk backup = Stop();
  Start();
  const uint64_t forgotten = allocate();
  RollBackTo(backup);
  const uint64_t next = allocate();
  EXPECT_GE(std::max(next, forgotten) - std::min(next, forgotten), options.inode_block);
}

// Node 3 is cut off, so node 1 cannot recover, and only node 2 knows what node 1 has acknowledged.
class WitnessedRollbackTest : public RollbackTest {
 protected:
  WitnessedRollbackTest() : RollbackTest(3) { (void)cluster_.world().bus().Partition({3}); }

  void WriteDurably() {
    client::Commit commit;
    commit.txns.push_back(test::Put("pk", "ck", "value"));
    commit.sync = true;
    ASSERT_TRUE(cluster_.Run(cluster_.client()->Submit(std::move(commit))).status.ok());
    cluster_.world().RunFor(70 * kSecond);
  }
  bool IsRecovering() {
    return !Must(cluster_.node(0)->replica()->store.RecoveringPartitions()).empty();
  }
};

TEST_F(WitnessedRollbackTest, NodeDoesNotOutvoteWhatItForgot) {
  const Disk backup = Stop();
  Start();
  WriteDurably();
  RollBackTo(backup);
  ASSERT_TRUE(IsRecovering());

  cluster_.world().bus().MendAll();
  cluster_.world().RunFor(10 * kSecond);
  EXPECT_FALSE(IsRecovering());
  cluster_.Kill(1);
  EXPECT_TRUE(Must(cluster_.Run(cluster_.client()->Get({"pk", "ck"}))).has_value());
}

TEST_F(WitnessedRollbackTest, SnapshotOfARunningNodeIsNoticedAfterTheWitnessRestarted) {
  const Disk backup = Snapshot();
  WriteDurably();
  cluster_.world().RunFor(70 * kSecond);
  cluster_.Kill(1);
  cluster_.Start(1);
  RollBackTo(backup);
  EXPECT_TRUE(IsRecovering());
}

TEST_F(WitnessedRollbackTest, WritesAndRestartsOutOfReachDoNotHideIt) {
  const Disk backup = Stop();
  Start();
  WriteDurably();
  (void)cluster_.world().bus().Partition({1, cluster_.ClientId(0)});
  RollBackTo(backup);
  for (int i = 0; i < 50; ++i) {
    Write();
  }
  Stop();
  cluster_.world().bus().MendAll();
  (void)cluster_.world().bus().Partition({3});
  Start();
  EXPECT_TRUE(IsRecovering());
}

TEST_F(WitnessedRollbackTest, RestartsAreNoRollback) {
  for (int i = 0; i < 3; ++i) {
    WriteDurably();
    Stop();
    Start();
    EXPECT_FALSE(IsRecovering());
  }
}

TEST(ClusterUidTest, AllNodesAgreeAndAnotherClusterDiffers) {
  SimNodes cluster(1, 5);  // two of them are no replicas of the item
  const client::ClusterUid uid = cluster.client()->cluster_uid();
  EXPECT_NE(uid, client::kUnknownCluster);
  const env::StopFlag stopping;
  for (size_t i = 0; i < cluster.nodes(); ++i) {
    ClusterNode* const node = cluster.node(i);
    EXPECT_EQ(Must(LoadIdentity(node->store())).cluster_uid, client::kUnknownCluster);
    EXPECT_EQ(cluster.Run(LearnClusterUid(node, &stopping)), uid);
    EXPECT_EQ(Must(LoadIdentity(node->store())).cluster_uid, uid);
  }
  EXPECT_NE(SimNodes(2, 5).client()->cluster_uid(), uid);
}

TEST(ClusterUidTest, OnlyASoleMemberKnowsALaterLayoutToBeForeign) {
  SimNodes alone(1, 2, true, false, /*members=*/1);
  EXPECT_FALSE(IsForeignLayout(alone.node(0), 1));
  EXPECT_TRUE(IsForeignLayout(alone.node(0), 2));
  EXPECT_FALSE(IsForeignLayout(alone.node(1), 2));
  EXPECT_FALSE(IsForeignLayout(SimNodes(1, 3).node(0), 2));
}

}  // namespace
}  // namespace kvfs::node
