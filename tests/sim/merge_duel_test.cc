// Replicas must not keep deposing the primary that merges a branch or serves a client.
#include <gtest/gtest.h>

#include "kvcore/node/sim_nodes_test_support.h"
#include "tests/support/seeds.h"

namespace kvfs::sim {
namespace {

// Returns how long the smaller side's first read takes after the link has returned.
int64_t MicrosUntilMerged(uint64_t seed) {
  node::test::SimNodes cluster(
      seed, 5, /*shuffle=*/true, /*gossip=*/false, 0, /*sites=*/2,
      [](node::ClusterNodeOptions* options) { options->home.page_bytes = 1U << 20; });
  auto& world = cluster.world();
  client::ClusterClient* const far = cluster.AnotherClient(1);
  const Bytes pk = "pk" + std::to_string(seed);
  const auto put = [&](client::Client* client, int number) {
    client::Commit commit;
    commit.txns.push_back(node::test::Put(pk, "k" + std::to_string(number), Bytes(10'000, 'v')));
    const Status status = cluster.Run(client->Submit(std::move(commit))).status;
    EXPECT_TRUE(status.ok()) << number << ": " << status.ToString();
  };
  put(far, 0);
  (void)world.bus().Partition({2, 4, cluster.ClientId(0)});
  for (int number = 1; number < 100; ++number) {
    put(number % 10 == 0 ? cluster.client() : far, number);
  }
  world.bus().SetDefaultLink({10'000, 60'000});
  world.bus().MendAll();
  env::Clock* const clock = world.machine(0).env().clock;
  const int64_t began = clock->MonotonicMicros();
  while (clock->MonotonicMicros() - began < 60'000'000) {
    const auto item = cluster.Run(cluster.client()->Get({pk, "k99"}));
    if (!item.ok()) {
      ADD_FAILURE() << item.status().ToString();
    } else if (item->has_value()) {
      break;
    }
  }
  return clock->MonotonicMicros() - began;
}

TEST(MergeDuel, BranchOnTwoReplicasIsMergedPromptly) {
  const auto seeds = kvfs::test::Seeds(24);
  for (uint64_t seed = seeds.first; seed <= seeds.last; ++seed) {
    EXPECT_LT(MicrosUntilMerged(seed), 5'000'000) << "seed " << seed;
  }
}

// Returns how long the requests of several clients take after all replicas have tried to be
// primary.
int64_t MicrosUntilServed(uint64_t seed) {
  node::test::SimNodes cluster(
      seed, 5, /*shuffle=*/true, /*gossip=*/false, 0, /*sites=*/2,
      [](node::ClusterNodeOptions* options) { options->home.page_bytes = 1U << 20; });
  auto& world = cluster.world();
  std::vector<client::Client*> clients(16);
  std::ranges::generate(clients, [&] { return cluster.AnotherClient(); });
  const Bytes pk = "pk" + std::to_string(seed);
  world.bus().SetDefaultLink({200, 20'000});
  const int64_t began = world.scheduler().NowMicros();
  replication::pb::RepairRequest depose;
  depose.set_pk(pk);
  depose.set_as_primary(true);
  std::vector<Task<client::CommitResult>> writes;
  std::vector<Task<Result<Bytes>>> rivals;
  for (size_t i = 0; i < clients.size(); ++i) {
    client::Commit commit;
    commit.txns.push_back(node::test::Put(pk, "k" + std::to_string(i), "v"));
    writes.push_back(clients[i]->Submit(std::move(commit)));
    rivals.push_back(cluster.client_rpc(1)->Call(i % 5 + 1, replication::Method::kRepair,
                                                 depose.SerializeAsString(), 2'000'000));
    world.RunFor(20'000);
  }
  for (size_t i = 0; i < clients.size(); ++i) {
    EXPECT_TRUE(cluster.Run(std::move(writes[i])).status.ok());
    (void)cluster.Run(std::move(rivals[i])).ok();  // it may have lost
  }
  return world.scheduler().NowMicros() - began;
}

TEST(MergeDuel, ConcurrentRequestsLetOnePrimaryFinish) {
  const auto seeds = kvfs::test::Seeds(12);
  for (uint64_t seed = seeds.first; seed <= seeds.last; ++seed) {
    EXPECT_LT(MicrosUntilServed(seed), 5'000'000) << "seed " << seed;
  }
}

}  // namespace
}  // namespace kvfs::sim
