// A client loses its quorum in a multi-key commit, just after another client has ended its intent.
#include <gtest/gtest.h>

#include <utility>
#include <vector>

#include "kvcore/node/sim_nodes_test_support.h"
#include "tests/support/units.h"

namespace kvfs::node {
namespace {

// The parameter is the node that stays with the commit's client.
class EndedIntentTest : public ::testing::TestWithParam<env::NodeId> {
 protected:
  EndedIntentTest() : cluster_(1, 3), owner_(cluster_.AnotherClient(1)) {
    for (const char* const pk : {"deciding", "prepared", "third"}) {
      WriteAsOther(pk);
    }
    cluster_.world().RunFor(kSecond);
  }

  // Starts the commit. From its first write to `pk` on, the owner's requests are lost, and with
  // `loses_replies` also the replies to it.
  Task<client::CommitResult> StartAndMuteAt(const Bytes& pk, std::vector<client::Txn> txns,
                                            bool loses_replies = false) {
    const auto states = [&] {
      std::vector<replication::PkState> all(cluster_.nodes());
      for (size_t node = 0; node < all.size(); ++node) {
        all[node] = *cluster_.node(node)->replica()->store.StateOf(pk);
      }
      return all;
    };
    const auto before = states();
    client::Commit commit;
    commit.txns = std::move(txns);
    auto task = owner_->Submit(std::move(commit));
    cluster_.world().scheduler().RunUntil([&] { return states() != before; });
    for (env::NodeId node = 1; node <= 3; ++node) {
      bus().Cut(cluster_.ClientId(1), node);
      if (loses_replies) {
        bus().Cut(node, cluster_.ClientId(1));
      }
    }
    cluster_.world().RunFor(kSecond / 10);
    return task;
  }
  // Applies the intents of `pk`, or aborts and removes them.
  void WriteAsOther(const Bytes& pk, const Bytes& ck = "unrelated") {
    client::Commit commit;
    commit.txns.push_back(test::Put(pk, ck, "theirs"));
    EXPECT_TRUE(cluster_.Run(cluster_.client()->Submit(std::move(commit))).status.ok());
  }
  void Partition() {
    cluster_.world().RunFor(kSecond / 20);
    bus().MendAll();
    (void)bus().Partition({GetParam(), cluster_.ClientId(1)});
    partitioned_at_ = cluster_.world().scheduler().NowMicros();
  }
  // Finding the other nodes unreachable takes some seconds; the time-out of a call is 30 s.
  void ExpectNoLongWait() {
    EXPECT_LT(cluster_.world().scheduler().NowMicros() - partitioned_at_, 10 * kSecond);
  }
  void Heal() {
    bus().MendAll();
    cluster_.world().RunFor(10 * kSecond);
  }
  size_t CountSiblings(client::Client* reader, const Bytes& pk) {
    const auto item = test::Must(cluster_.Run(reader->Get({pk, "item"})));
    return item.has_value() ? item->siblings.size() : 0;
  }
  static client::Txn Create(const Bytes& pk) {
    client::Txn txn = test::Put(pk, "item", "mine");
    txn.asserts.push_back({client::Assert::Kind::kAbsent, "item", {}});
    return txn;
  }
  env::sim::SimMessageBus& bus() { return cluster_.world().bus(); }

  test::SimNodes cluster_;
  client::Client* const owner_;
  int64_t partitioned_at_ = 0;
};

TEST_P(EndedIntentTest, AppliedIntentDoesNotBlockItsOwner) {
  auto commit = StartAndMuteAt("deciding", {Create("deciding"), Create("prepared")});
  ASSERT_TRUE(cluster_.Run(std::move(commit)).status.ok());
  WriteAsOther("prepared");
  Partition();
  EXPECT_EQ(CountSiblings(owner_, "prepared"), 1);
  ExpectNoLongWait();
  Heal();
  EXPECT_EQ(CountSiblings(cluster_.client(), "prepared"), 1);
}

TEST_P(EndedIntentTest, RemovedIntentDoesNotBlockTheRollback) {
  WriteAsOther("deciding", "item");
  auto commit = StartAndMuteAt("prepared", {Create("deciding"), Create("prepared")});
  WriteAsOther("prepared");
  Partition();
  EXPECT_EQ(cluster_.Run(std::move(commit)).status.code(), Code::kConflict);
  ExpectNoLongWait();
  Heal();
  EXPECT_EQ(CountSiblings(cluster_.client(), "prepared"), 0);
}

// With a third key, the owner sends the decision itself.
TEST_P(EndedIntentTest, AbortedCommitIsNotDecidedWithoutItsIntent) {
  auto commit =
      StartAndMuteAt("prepared", {Create("deciding"), Create("prepared"), Create("third")});
  WriteAsOther("prepared");
  Partition();
  const Status status = cluster_.Run(std::move(commit)).status;
  EXPECT_TRUE(status.ok()) << status.ToString();
  ExpectNoLongWait();
  Heal();
  for (const char* const pk : {"deciding", "prepared", "third"}) {
    EXPECT_EQ(CountSiblings(cluster_.client(), pk), 1) << pk;
  }
}

TEST_P(EndedIntentTest, IntentThatIsAppliedTwiceMakesNoSibling) {
  auto commit =
      StartAndMuteAt("deciding", {Create("deciding"), Create("prepared")}, /*loses_replies=*/true);
  WriteAsOther("prepared");
  Partition();
  EXPECT_TRUE(cluster_.Run(std::move(commit)).status.ok());
  ExpectNoLongWait();
  Heal();
  EXPECT_EQ(CountSiblings(cluster_.client(), "prepared"), 1);
}

INSTANTIATE_TEST_SUITE_P(NearNode, EndedIntentTest, ::testing::Values(1, 2, 3));

}  // namespace
}  // namespace kvfs::node
