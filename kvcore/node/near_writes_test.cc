// A client in the smaller of two datacentres, whose writes the larger one can decide by itself.
#include <gtest/gtest.h>

#include <string>

#include "kvcore/model/keys.h"
#include "kvcore/node/sim_nodes_test_support.h"
#include "tests/support/units.h"

namespace kvfs::node {
namespace {

using client::ClusterClient;
using client::CommitResult;
using client::Level;
using test::SimNodes;

// Nodes 1, 3 and 5 are site0; 2, 4 and the clients' second machine are site1.
class NearWritesTest : public ::testing::Test {
 protected:
  NearWritesTest() : cluster_(1, 5, true, false, 0, 2), near_(At(Level::kLocalQuorum)) {
    // A primary in the own datacentre has what it decides.
    while (SimNodes::SiteOf(PrimaryOf(pk_), 2) != "site0") {
      pk_ += "k";
    }
    EXPECT_TRUE(Write(At(Level::kAll), "first", "old").status.ok());
  }

  env::NodeId PrimaryOf(const Bytes& pk) const {
    return cluster_.placement().HomesOf(
        replication::PartitionOf(replication::PlaceOf(pk), SimNodes::kPartitionBits))[0];
  }
  ClusterClient* At(Level write, const std::string& site = "site1") {
    client::ClusterClientOptions options = SimNodes::ClientOptions();
    options.write_level = write;
    options.coordinator.datacentre = site;
    return cluster_.AnotherClient(1, options);
  }
  CommitResult Submit(ClusterClient* client, client::Txn txn) {
    client::Commit commit;
    commit.txns.push_back(std::move(txn));
    const int64_t began = cluster_.world().scheduler().NowMicros();
    CommitResult result = cluster_.Run(client->Submit(std::move(commit)));
    took_micros_ = cluster_.world().scheduler().NowMicros() - began;
    return result;
  }
  CommitResult Write(ClusterClient* client, const Bytes& ck, const Bytes& value) {
    return Submit(client, test::Put(pk_, ck, value));
  }
  // All siblings; "-": absent.
  std::string Read(ClusterClient* client, const Bytes& ck) {
    const auto item = cluster_.Run(client->Get({pk_, ck}));
    if (!item.ok() || !item->has_value()) {
      return item.ok() ? "-" : item.status().ToString();
    }
    std::string values;
    for (const auto& sibling : (*item)->siblings) {
      values += (values.empty() ? "" : ", ") + sibling.value;
    }
    return values;
  }

  // Connections do not fail at one moment: those of the nodes first, the client's afterwards.
  void CutNodes() {
    for (const env::NodeId near : {2u, 4u}) {
      for (const env::NodeId far : {1u, 3u, 5u}) {
        cluster_.world().bus().Cut(near, far);
        cluster_.world().bus().Cut(far, near);
      }
    }
  }
  void CutAll() { (void)cluster_.world().bus().Partition({2, 4, cluster_.ClientId(1)}); }
  void Heal() {
    cluster_.world().bus().MendAll();
    cluster_.world().RunFor(20 * kSecond);
  }

  SimNodes cluster_;
  ClusterClient* const near_;
  Bytes pk_ = "pk";
  int64_t took_micros_ = 0;  // by the last commit
};

TEST_F(NearWritesTest, AtQuorumTheOwnDatacentreMayLackWhatWasAcknowledged) {
  ClusterClient* const quorum = At(Level::kQuorum);
  CutNodes();
  ASSERT_TRUE(Write(quorum, "second", "new").status.ok());
  CutAll();
  EXPECT_EQ(Read(near_, "second"), "-");
  EXPECT_EQ(Read(quorum, "second"), "new");
  Heal();
  EXPECT_EQ(Read(quorum, "second"), "new");
}

TEST_F(NearWritesTest, WhatWasAcknowledgedIsThereWhenTheLinkFailsAndOnceAfterwards) {
  CutNodes();
  ASSERT_TRUE(Write(near_, "second", "new").status.ok());
  CutAll();
  EXPECT_EQ(Read(near_, "second"), "new");
  cluster_.Kill(1);
  EXPECT_EQ(Read(near_, "second"), "new") << "the other home has it too";
  Heal();
  EXPECT_EQ(Read(near_, "second"), "new");
  EXPECT_EQ(Read(cluster_.client(), "second"), "new");
}

TEST_F(NearWritesTest, WhatIsDeletedWhileTheLinkIsDownStaysAway) {
  CutNodes();
  const CommitResult put = Write(near_, "second", "new");
  ASSERT_TRUE(put.status.ok());
  CutAll();
  ASSERT_EQ(Read(near_, "second"), "new");
  client::Txn erase;
  erase.pk = pk_;
  erase.asserts.push_back({client::Assert::Kind::kVersion, "second", put.versions[0]});
  erase.writes.push_back({client::Write::Kind::kErase, "second", {}});
  ASSERT_TRUE(Submit(near_, std::move(erase)).status.ok());
  EXPECT_EQ(Read(near_, "second"), "-");
  Heal();
  EXPECT_EQ(Read(cluster_.client(), "second"), "-");
}

TEST_F(NearWritesTest, AWholeNetworkMakesNoBranch) {
  const CommitResult result = Write(near_, "second", "new");
  EXPECT_TRUE(result.status.ok());
  EXPECT_FALSE(result.degraded);
  EXPECT_LT(took_micros_, kSecond / 10);
}

TEST_F(NearWritesTest, HomesThatAreAwayAreNotWaitedFor) {
  cluster_.Kill(1);
  cluster_.Kill(3);
  ASSERT_TRUE(Write(near_, "second", "new").status.ok());
  cluster_.world().RunFor(2 * kSecond);
  const CommitResult result = Write(near_, "second", "newer");
  EXPECT_TRUE(result.status.ok());
  EXPECT_FALSE(result.degraded);
  EXPECT_LT(took_micros_, kSecond / 10);
}

TEST_F(NearWritesTest, ADatacentreThatIsAMajorityWaitsForNobody) {
  ClusterClient* const large = At(Level::kLocalQuorum, "site0");
  const env::NodeId lagging = PrimaryOf(pk_) == 5 ? 3 : 5;
  for (env::NodeId other = 1; other <= 5; ++other) {
    cluster_.world().bus().Cut(other, lagging);
  }
  const CommitResult result = Write(large, "second", "new");
  EXPECT_TRUE(result.status.ok());
  EXPECT_FALSE(result.degraded);
}

TEST_F(NearWritesTest, AHomeThatNeitherGetsNorTakesItIsWaitedForOnce) {
  env::sim::SimFault failing;
  failing.for_ever = true;
  cluster_.world().machine(3).files().Inject(failing);
  ASSERT_TRUE(Write(near_, "second", "new").status.ok());
  EXPECT_GT(took_micros_, kSecond);
  ASSERT_TRUE(Write(near_, "second", "newer").status.ok());
  EXPECT_LT(took_micros_, kSecond);
}

TEST_F(NearWritesTest, AHomeIsNotGivenUpBecauseACommitHadNoTimeLeft) {
  client::ClusterClientOptions options = SimNodes::ClientOptions();
  options.write_level = Level::kLocalQuorum;
  options.coordinator.datacentre = "site1";
  options.timeout_micros = kSecond / 10;
  ClusterClient* const hurried = cluster_.AnotherClient(1, options);
  CutNodes();
  ASSERT_TRUE(Write(hurried, "second", "new").status.ok());
  ASSERT_TRUE(Write(hurried, "second", "newer").status.ok());
  EXPECT_GE(took_micros_, options.timeout_micros);
}

TEST_F(NearWritesTest, WhatIsStrongGoesIntoNoBranch) {
  client::Txn strong = test::Put(pk_, "first", "strong");
  strong.set_strong = true;
  ASSERT_TRUE(Submit(At(Level::kAll), std::move(strong)).status.ok());
  CutNodes();
  const CommitResult result = Write(near_, "second", "new");
  EXPECT_TRUE(result.status.ok());
  EXPECT_FALSE(result.degraded);
  EXPECT_LT(took_micros_, client::NearWritesOptions().wait_micros) << "a refusal ends the wait";
}

}  // namespace
}  // namespace kvfs::node
