// A client never goes back behind its own writes while links fail and return one by one, and an
// operation that is in flight when the majority is lost comes to an end.
#include <gtest/gtest.h>

#include <string>

#include "kvcore/client/commit/intent.h"
#include "kvcore/model/keys.h"
#include "kvcore/node/sim_nodes_test_support.h"
#include "tests/support/units.h"

namespace kvfs::node {
namespace {

using client::Assert;
using client::ClusterClient;
using client::CommitResult;
using client::Txn;
using test::Put;
using test::SimNodes;

constexpr char kPk[] = "dir";
constexpr char kUnavailable[] = "unavailable";

// `mount_` runs on the second client machine, `other_` on the first. Replicas are numbered from 0
// in the order of preference.
class HealingTest : public ::testing::Test {
 protected:
  explicit HealingTest(size_t nodes = 3)
      : cluster_(1, nodes),
        replicas_(cluster_.placement().HomesOf(
            replication::PartitionOf(replication::PlaceOf(kPk), SimNodes::kPartitionBits))),
        other_(cluster_.client()) {
    EXPECT_TRUE(cluster_.world().machine(nodes + 1).env().files->CreateDirectory("/data").ok());
    Start();
    old_version_ = Submit(other_, Put(kPk, "file", "old")).versions.at(0);
    cluster_.world().RunFor(kSecond);
  }

  void Start() {
    client::ClusterClientOptions options = SimNodes::ClientOptions();
    options.branched.directory = "/data";
    mount_ = cluster_.AnotherClient(1, options);
  }
  void Restart() {
    cluster_.Run(mount_->Close());
    Start();
  }
  CommitResult Submit(ClusterClient* client, Txn txn) {
    client::Commit commit;
    commit.txns.push_back(std::move(txn));
    return cluster_.Run(client->Submit(std::move(commit)));
  }
  Status Write(const Bytes& value) { return Submit(mount_, Put(kPk, "file", value)).status; }
  // The values of all siblings.
  std::string Read(ClusterClient* client) {
    const auto item = cluster_.Run(client->Get({kPk, "file"}));
    if (!item.ok()) {
      return item.status().code() == Code::kUnavailable ? kUnavailable : item.status().ToString();
    }
    std::string values;
    for (const auto& sibling : item->value().siblings) {
      values += (values.empty() ? "" : ", ") + sibling.value;
    }
    return values;
  }
  // Replaces all cuts by one around `side`.
  void Isolate(const std::set<env::NodeId>& side) {
    bus().MendAll();
    (void)bus().Partition(side);
  }
  // The same, but both clients reach every node.
  void IsolateFromNodes(env::NodeId node) {
    Isolate({node});
    for (const env::NodeId client : {cluster_.ClientId(0), cluster_.ClientId(1)}) {
      bus().Mend(node, client);
      bus().Mend(client, node);
    }
  }
  void WriteAwayWith(env::NodeId node) {
    Isolate({node, cluster_.ClientId(1)});
    const CommitResult written = Submit(mount_, Put(kPk, "file", "away"));
    ASSERT_TRUE(written.status.ok() && written.degraded);
  }
  void Heal() {
    bus().MendAll();
    cluster_.world().RunFor(10 * kSecond);
  }
  env::sim::SimMessageBus& bus() { return cluster_.world().bus(); }

  SimNodes cluster_;
  const std::vector<env::NodeId> replicas_;
  ClusterClient* const other_;
  ClusterClient* mount_ = nullptr;
  client::VersionId old_version_;
};

class TwoNodesHealingTest : public HealingTest {
 protected:
  TwoNodesHealingTest() : HealingTest(2) {}
};

TEST_F(TwoNodesHealingTest, ClientReadsItsOwnBranchNotTheOtherSides) {
  WriteAwayWith(replicas_[1]);
  ASSERT_TRUE(Submit(other_, Put(kPk, "unrelated", "x")).degraded);
  IsolateFromNodes(replicas_[1]);
  cluster_.world().RunFor(2 * kSecond);
  EXPECT_EQ(Read(mount_), "away");
  ASSERT_TRUE(Write("back").ok());
  Heal();
  EXPECT_EQ(Read(other_), "back");
}

TEST_F(HealingTest, RestartedClientFindsItsBranch) {
  WriteAwayWith(replicas_[2]);
  IsolateFromNodes(replicas_[2]);
  Restart();
  EXPECT_EQ(Read(mount_), "away");
  ASSERT_TRUE(Write("back").ok());
  Heal();
  EXPECT_EQ(Read(other_), "back");
}

TEST_F(HealingTest, MajorityIsNoSubstituteForAnUnreachableBranch) {
  WriteAwayWith(replicas_[2]);
  Isolate({replicas_[2]});
  EXPECT_EQ(Read(mount_), kUnavailable);
  EXPECT_EQ(Write("conflict").code(), Code::kUnavailable);
  EXPECT_EQ(Read(other_), "old");
  Heal();
  EXPECT_EQ(Read(mount_), "away");
}

TEST_F(HealingTest, HolderThatDiesAfterTheMergeIsNotWaitedFor) {
  WriteAwayWith(replicas_[2]);
  cluster_.Run(mount_->Close());
  Heal();
  cluster_.Kill(replicas_[2] - 1);
  Start();
  EXPECT_EQ(Read(mount_), "away");
}

TEST_F(HealingTest, ReplicaThatMissedTheClientsWriteIsGivenIt) {
  Isolate({replicas_[2]});
  ASSERT_TRUE(Write("new").ok());
  Isolate({replicas_[2], cluster_.ClientId(1)});
  EXPECT_EQ(Read(mount_), "new");
}

TEST_F(HealingTest, ReplicaThatMissedAWriteFromBeforeTheRestartIsNotRead) {
  Isolate({replicas_[2]});
  ASSERT_TRUE(Write("new").ok());
  Isolate({replicas_[2], cluster_.ClientId(1)});
  Restart();
  EXPECT_EQ(Read(mount_), kUnavailable);
  Heal();
  EXPECT_EQ(Read(mount_), "new");
}

TEST_F(HealingTest, ReplicaThatMissedTheMergeIsNotRead) {
  WriteAwayWith(replicas_[2]);
  Isolate({replicas_[1]});
  cluster_.world().RunFor(10 * kSecond);
  Isolate({replicas_[1], cluster_.ClientId(1)});
  EXPECT_EQ(Read(mount_), kUnavailable);
}

// ---- operations in flight ----------------------------------------------------

// The first attempt goes to a primary that is cut off, so the near replica sees only retries.
class RetryTest : public HealingTest {
 protected:
  CommitResult SubmitAsTheLinkFails(Txn txn) {
    cluster_.world().RunFor(kSecond);
    Isolate({replicas_[2], cluster_.ClientId(1)});
    return Submit(mount_, std::move(txn));
  }
  Txn ReplaceOld() const {
    Txn txn = Put(kPk, "file", "mine");
    txn.asserts.push_back({Assert::Kind::kVersion, "file", old_version_});
    return txn;
  }
};

TEST_F(RetryTest, RetryOnAReplacedVersionIsRefusedForGood) {
  ASSERT_TRUE(Submit(other_, Put(kPk, "file", "theirs")).status.ok());
  ASSERT_TRUE(Submit(other_, Put(kPk, "unrelated", "x")).status.ok());
  EXPECT_EQ(SubmitAsTheLinkFails(ReplaceOld()).status.code(), Code::kConflict);
}

TEST_F(RetryTest, ReplacementThatMayBeUndecidedRefusesNothingForGood) {
  ASSERT_TRUE(Submit(other_, Put(kPk, "file", "theirs")).status.ok());
  EXPECT_EQ(SubmitAsTheLinkFails(ReplaceOld()).status.code(), Code::kOutcomeUnknown);
}

TEST_F(RetryTest, RetryGoesOnBesideAnIntentThatStaysOpen) {
  const Txn intent = client::Prepare(Put(kPk, "moved", "x"), "deciding", {77, 1});
  ASSERT_TRUE(Submit(other_, intent).status.ok());
  const CommitResult result = SubmitAsTheLinkFails(ReplaceOld());
  ASSERT_TRUE(result.status.ok()) << result.status.ToString();
  Heal();
  EXPECT_EQ(Read(other_), "mine");
}

// The majority decides the first attempt, the retry goes into a branch, and that is merged late.
TEST_F(RetryTest, SecondAttemptInALateBranchDoesNotComeBack) {
  bus().Cut(replicas_[0], cluster_.ClientId(1));
  bus().Cut(replicas_[1], cluster_.ClientId(1));
  for (const env::NodeId far : {replicas_[0], replicas_[1]}) {
    bus().Cut(far, replicas_[2]);
    bus().Cut(replicas_[2], far);
  }
  ASSERT_TRUE(Submit(mount_, Put(kPk, "file", "twice")).degraded);
  Isolate({replicas_[2]});
  for (int i = 0; i < 100; ++i) {  // enough for settled outcomes to be forgotten
    ASSERT_TRUE(Write("later").ok());
  }
  Heal();
  EXPECT_EQ(Read(mount_), "later");
}

// The primary refuses the retry and the near replica stores that, but the client never hears it.
TEST_F(RetryTest, RefusalThatIsTheReplicasLatestDoesNotBlockTheRetry) {
  ASSERT_TRUE(Submit(other_, Put(kPk, "file", "theirs")).status.ok());
  cluster_.world().RunFor(kSecond);
  const auto near_state = [&] {
    return *cluster_.node(replicas_[2] - 1)->replica()->store.StateOf(kPk);
  };
  const replication::PkState before = near_state();
  bus().Cut(replicas_[0], cluster_.ClientId(1));
  bus().Cut(replicas_[1], cluster_.ClientId(1));
  client::Commit commit;
  commit.txns.push_back(ReplaceOld());
  Task<CommitResult> submitting = mount_->Submit(std::move(commit));
  cluster_.world().scheduler().RunUntil([&] { return near_state() != before; }, 10 * kSecond);
  EXPECT_FALSE(submitting.IsDone());
  Isolate({replicas_[2], cluster_.ClientId(1)});
  const CommitResult result = cluster_.Run(std::move(submitting));
  EXPECT_EQ(result.status.code(), Code::kConflict) << result.status.ToString();
  EXPECT_TRUE(result.degraded);
}

}  // namespace
}  // namespace kvfs::node
