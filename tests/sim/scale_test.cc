// The costs of a cluster do not grow with its size. KVFS_LONG=1 goes up to 200 nodes.
#include <gtest/gtest.h>
#include <cstdlib>
#include <iostream>

#include "kvcore/node/sim_nodes_test_support.h"
#include "kvcore/ring/plan.h"

namespace kvfs::sim {
namespace {

using node::test::Must;
using node::test::SimNodes;

struct ClusterCosts {
  double idle_messages = 0;  // per node and second
  double commit_messages = 0;
  double moved_share = 0;  // of the ideal, when a node joins
};

ClusterCosts MeasureCluster(size_t nodes) {
  constexpr int kIdleSeconds = 20;
  constexpr int kCommits = 1000;
  SimNodes cluster(1, nodes, /*shuffle=*/true, /*gossip=*/true, 0, 1, {}, /*partition_bits=*/8);
  const auto messages_of = [&](const auto& work) {
    const uint64_t before = cluster.world().bus().sent();
    work();
    return static_cast<double>(cluster.world().bus().sent() - before);
  };
  const auto rest = [&] { cluster.world().scheduler().RunFor(int64_t{kIdleSeconds} * 1'000'000); };
  const auto write = [&] {
    std::vector<Task<client::CommitResult>> commits;
    for (int number = 0; number < kCommits; ++number) {
      client::Commit commit;
      commit.txns.push_back(node::test::Put("pk" + std::to_string(number % 100), "ck", "value"));
      commits.push_back(cluster.client()->Submit(std::move(commit)));
      if (number % 100 == 99) {
        for (auto& done : std::exchange(commits, {})) {
          EXPECT_TRUE(cluster.Run(std::move(done)).status.ok());
        }
      }
    }
  };
  ClusterCosts costs;
  write();
  costs.commit_messages = messages_of(write) / kCommits;
  rest();
  costs.idle_messages = messages_of(rest) / static_cast<double>(nodes * kIdleSeconds);

  const ring::Layout before = cluster.node(0)->layouts()->current();
  ring::Change join{.kind = ring::Change::Kind::kJoin, .member = before.members().back()};
  join.member.node = nodes + 1;
  const std::vector<ring::Change> changes{join};
  const ring::Layout after = Must(ring::PlanChange(before, changes)).next;
  for (uint32_t partition = 0; partition < 256; ++partition) {
    for (const env::NodeId node : after.ChunkReplicas(partition)) {
      costs.moved_share +=
          before.KeepsChunks(node, partition) ? 0 : static_cast<double>(nodes + 1) / (3 * 256);
    }
  }
  std::cout << nodes << " nodes: " << costs.commit_messages << " messages per commit, "
            << costs.idle_messages << " per idle node and second; a join moves "
            << costs.moved_share << " of the ideal\n";
  return costs;
}

TEST(ClusterScale, CostsStayFlat) {
  const ClusterCosts small = MeasureCluster(6);
  const ClusterCosts large = MeasureCluster(std::getenv("KVFS_LONG") == nullptr ? 24 : 200);
  EXPECT_LT(large.commit_messages, 1.25 * small.commit_messages);
  EXPECT_LT(large.idle_messages, 2 * small.idle_messages);
  EXPECT_LT(large.moved_share, 1.25);
}

TEST(ClusterScale, SpreadIsWithinAFifthUpTo184Nodes) {
  for (const env::NodeId nodes : {24U, 153U, 154U, 184U, 185U}) {
    std::vector<ring::Member> members;
    for (env::NodeId node = 1; node <= nodes; ++node) {
      members.push_back({.node = node, .weight = 1, .datacentre = "site", .zone = ""});
    }
    const auto placement = Must(client::LayoutPlacement::Of(members, 3, 8));
    std::vector<double> shares(nodes);
    for (uint32_t partition = 0; partition < 256; ++partition) {
      for (const env::NodeId node : placement.HomesOf(partition)) {
        shares[node - 1] += static_cast<double>(nodes) / (3 * 256);
      }
    }
    const auto [least, most] = std::ranges::minmax(shares);
    EXPECT_EQ(least >= 0.8 && most <= 1.2, nodes <= 184) << nodes;
  }
}

}  // namespace
}  // namespace kvfs::sim
