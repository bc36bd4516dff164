// Commits that meet a long merge, or whose client dies between their keys.
#include <gtest/gtest.h>

#include "kvcore/client/commit/intent.h"
#include "kvcore/model/keys.h"
#include "kvcore/node/sim_nodes_test_support.h"
#include "tests/support/units.h"

namespace kvfs::sim {
namespace {

using node::test::Put;
using node::test::SimNodes;

Task<client::CommitResult> Submit(client::Client* client, std::vector<client::Txn> txns) {
  client::Commit commit;
  commit.txns = std::move(txns);
  return client->Submit(std::move(commit));
}

bool Has(SimNodes* cluster, const Bytes& pk, const Bytes& ck) {
  return node::test::Must(cluster->Run(cluster->client()->Get({pk, ck}))).has_value();
}

TEST(LongMerge, CallsWaitForAsLongAsItAdvances) {
  SimNodes cluster(1, 3, true, false, 0, 1, [](node::ClusterNodeOptions* options) {
    options->home.branch_slice_bytes = 2000;
    options->home.page_bytes = 2000;
  });
  auto& world = cluster.world();
  client::Client* const far = cluster.AnotherClient(1);
  (void)world.bus().Partition({3, cluster.ClientId(1)});
  for (int number = 0; number < 1000; ++number) {
    const auto put = Put("pk", "k" + std::to_string(number), Bytes(1000, 'v'));
    ASSERT_TRUE(cluster.Run(Submit(far, {put})).status.ok());
  }
  world.bus().SetDefaultLink({50'000, 50'000});
  world.bus().MendAll();
  world.scheduler().RunUntil([&] {
    return *cluster.node(0)->store()->Contains(replication::PkPrefix("pk") +
                                               replication::kMergedCk);
  });
  const int64_t began = world.scheduler().NowMicros();
  auto read = far->Get({"pk", "k999"});
  const Status written =
      cluster.Run(Submit(far, {Put("other", "a", "1"), Put("pk", "b", "1")})).status;
  const auto item = cluster.Run(std::move(read));
  EXPECT_TRUE(written.ok()) << written.ToString();
  EXPECT_TRUE(item.ok() && item->has_value()) << item.status().ToString();
  EXPECT_GT(world.scheduler().NowMicros() - began, SimNodes::ClientOptions().timeout_micros);
}

TEST(InterruptedCommit, IsWholeIfItsIntentIsMergedLongBeforeItsDecision) {
  SimNodes cluster(1, 3, true, false, 0, 1, [](node::ClusterNodeOptions* options) {
    options->branches.merge_every_micros = 100'000 * kSecond;
  });
  auto& world = cluster.world();
  client::Client* const far = cluster.AnotherClient(1);
  const auto cut_only_the_client = [&] {
    world.bus().MendAll();
    (void)world.bus().Partition({cluster.ClientId(1)});
    world.RunFor(5 * kSecond);
  };
  (void)world.bus().Partition({3, cluster.ClientId(1)});
  auto commit = Submit(far, {Put("deciding", "a", "1"), Put("prepared", "b", "1")});
  world.scheduler().RunUntil(
      [&] { return *cluster.node(2)->replica()->branches.Contains("deciding"); });
  cut_only_the_client();
  (void)cluster.Run(std::move(commit));  // it gives up, as if it had died
  ASSERT_TRUE(*cluster.Run(cluster.client()->IsWhole("prepared")));
  (void)world.bus().Partition({3});
  const client::Txn passing = Put("prepared", "meets the intent", "1");
  const client::Txn other = Put("other", "c", "1");
  for (const std::vector<client::Txn>& txns :
       {std::vector{passing}, {passing, other}, {other, passing}}) {
    const int64_t began = world.scheduler().NowMicros();
    EXPECT_TRUE(cluster.Run(Submit(cluster.client(), txns)).status.ok());
    EXPECT_LT(world.scheduler().NowMicros() - began, 5 * kSecond);
  }
  cut_only_the_client();
  EXPECT_TRUE(cluster.Run(Submit(cluster.client(), {Put("prepared", "later", "1")})).status.ok());
  ASSERT_TRUE(*cluster.Run(cluster.client()->IsWhole("deciding")));
  EXPECT_TRUE(Has(&cluster, "deciding", "a"));
  EXPECT_TRUE(Has(&cluster, "prepared", "b"));
}

TEST(InterruptedCommit, IsWholeIfAReaderCompletesItJustBeforeAPowerLoss) {
  SimNodes cluster(1, 9);
  const auto replicas_of = [&](const Bytes& pk) {
    return cluster.placement().HomesOf(
        replication::PartitionOf(replication::PlaceOf(pk), SimNodes::kPartitionBits));
  };
  const std::vector<env::NodeId> deciders = replicas_of("deciding");
  Bytes prepared = "p";
  while (std::ranges::find_first_of(deciders, replicas_of(prepared)) != deciders.end()) {
    prepared += "p";
  }
  env::Clock* const clock = cluster.world().machine(9).env().clock;
  replication::Coordinator coordinator({.partition_bits = SimNodes::kPartitionBits},
                                       &cluster.placement(), cluster.client_rpc(0), clock,
                                       &cluster.world().scheduler());
  const auto step = [&](client::Txn txn, uint64_t sequence, bool sync) {
    return cluster
        .Run(coordinator.Submit(std::move(txn), {7, sequence}, true, sync, {clock, 10 * kSecond}))
        .status.ok();
  };
  ASSERT_TRUE(step(Put("deciding", "earlier", "1"), 1, /*sync=*/true));
  ASSERT_TRUE(step(client::Prepare(Put(prepared, "b", "1"), "deciding", {7, 3}), 2, /*sync=*/true));
  // Replicas show a decision while their disks are still syncing it.
  ASSERT_TRUE(step(Put("deciding", "a", "1"), 3, /*sync=*/false));
  cluster.Run(coordinator.Close());
  ASSERT_TRUE(Has(&cluster, prepared, "b"));
  for (const env::NodeId node : deciders) {
    cluster.CutPower(node - 1);
    cluster.Start(node - 1);
  }
  cluster.world().RunFor(30 * kSecond);
  EXPECT_TRUE(Has(&cluster, "deciding", "a"));
}

// A commit has stopped after its intent. A cut then leaves the majority of the intent's key on the
// client's side, and that of the deciding key on the other.
class SplitMajorities {
 public:
  explicit SplitMajorities(bool is_strong = false) {
    const std::vector<env::NodeId> deciders = ReplicasOf("deciding");
    far_ = {deciders[0], deciders[1]};
    while (std::ranges::count_if(ReplicasOf(pk_), [&](auto node) { return far_.contains(node); }) !=
           1) {
      pk_ += "p";
    }
    client::Txn first = Put(pk_, "first", "1");
    first.set_strong = is_strong;
    EXPECT_TRUE(Step(first, 1));
    EXPECT_TRUE(Step(client::Prepare(Put(pk_, "b", "1"), "deciding", {7, 3}), 2));
    cluster_.world().RunFor(kSecond);
  }

  // Returns how long a write took that began `micros` before the cut, or nullopt if it failed.
  std::optional<int64_t> WriteAndCut(int64_t micros) {
    auto& world = cluster_.world();
    const int64_t began = world.scheduler().NowMicros();
    auto write = Submit(cluster_.AnotherClient(1), {Put(pk_, "passing", "1")});
    world.RunFor(micros);
    far_.insert(cluster_.ClientId(0));
    (void)world.bus().Partition({far_.begin(), far_.end()});
    const bool is_done = cluster_.Run(std::move(write)).status.ok();
    return is_done ? std::optional(world.scheduler().NowMicros() - began) : std::nullopt;
  }

  void DecideOnTheOtherSideAndExpectAllOrNothing() {
    const bool is_committed = Step(Put("deciding", "a", "1"), 3);
    cluster_.world().bus().MendAll();
    cluster_.world().RunFor(10 * kSecond);
    EXPECT_TRUE(Has(&cluster_, pk_, "passing"));
    EXPECT_EQ(Has(&cluster_, "deciding", "a"), is_committed);
    EXPECT_EQ(Has(&cluster_, pk_, "b"), is_committed);
  }

 private:
  std::vector<env::NodeId> ReplicasOf(const Bytes& pk) {
    return cluster_.placement().HomesOf(
        replication::PartitionOf(replication::PlaceOf(pk), SimNodes::kPartitionBits));
  }
  bool Step(client::Txn txn, uint64_t sequence) {
    env::Clock* const clock = cluster_.world().machine(5).env().clock;
    replication::Coordinator coordinator({.partition_bits = SimNodes::kPartitionBits},
                                         &cluster_.placement(), cluster_.client_rpc(0), clock,
                                         &cluster_.world().scheduler());
    const auto result = cluster_.Run(
        coordinator.Submit(std::move(txn), {7, sequence}, true, true, {clock, 10 * kSecond}));
    cluster_.Run(coordinator.Close());
    return result.status.ok();
  }

  SimNodes cluster_{1, 5};
  std::set<env::NodeId> far_;
  Bytes pk_ = "p";
};

TEST(InterruptedCommit, BlocksNoWriterIfOnlyTheOtherSideCanAbortIt) {
  // The fine steps are around the writer's attempt to abort the commit.
  for (int64_t micros = 0; micros < 360'000; micros += micros < 300'000 ? 100'000 : 500) {
    SCOPED_TRACE("cut after " + std::to_string(micros) + " microseconds");
    SplitMajorities split;
    ASSERT_LT(split.WriteAndCut(micros).value_or(INT64_MAX), 5 * kSecond);
    split.DecideOnTheOtherSideAndExpectAllOrNothing();
  }
}

TEST(InterruptedCommit, StillBlocksAStrongKeyIfOnlyTheOtherSideCanAbortIt) {
  EXPECT_FALSE(SplitMajorities(/*is_strong=*/true).WriteAndCut(0).has_value());
}

}  // namespace
}  // namespace kvfs::sim
