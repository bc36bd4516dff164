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

}  // namespace
}  // namespace kvfs::sim
