// Cluster uids, and numbers after a node's disk was rolled back in place, on simulated nodes.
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

// A cluster of one node, so that no other replica remembers what the disk forgets.
class RollbackTest : public ::testing::Test {
 protected:
  using Disk = std::map<std::string, Bytes>;

  // Stops the node and returns its files. LOCK is left out, as after a restore by rsync.
  Disk Stop() {
    cluster_.Kill(0);
    cluster_.world().RunFor(5 * kSecond);
    cluster_.Bury();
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

  SimNodes cluster_{1, 1};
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
