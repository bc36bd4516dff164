// Clients behind slow links commit to the same keys at once, and each decides in another key.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <tuple>
#include <vector>

#include "kvcore/node/sim_nodes_test_support.h"

namespace kvfs::node {
namespace {

// The parameters are the number of clients, and the round trip in milliseconds.
class CollidingCommits : public ::testing::TestWithParam<std::tuple<int, int>> {};

TEST_P(CollidingCommits, AllSucceedInTurn) {
  const auto [count, round_trip_millis] = GetParam();
  const int64_t round_trip = int64_t{1000} * round_trip_millis;
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    test::SimNodes cluster(seed, 3);
    std::vector<client::Client*> clients(static_cast<size_t>(count));
    std::ranges::generate(clients, [&] { return cluster.AnotherClient(); });
    cluster.world().bus().SetDefaultLink({round_trip * 45 / 100, round_trip * 55 / 100});

    const int64_t began = cluster.world().scheduler().NowMicros();
    std::vector<Task<client::CommitResult>> commits;
    for (size_t i = 0; i < clients.size(); ++i) {
      client::Commit commit;
      for (size_t step = 0; step < clients.size(); ++step) {
        const size_t key = (i + step) % clients.size();
        commit.txns.push_back(test::Put("pk" + std::to_string(key), "k" + std::to_string(i), "v"));
      }
      commits.push_back(clients[i]->Submit(std::move(commit)));
    }
    for (Task<client::CommitResult>& commit : commits) {
      const Status status = cluster.Run(std::move(commit)).status;
      EXPECT_TRUE(status.ok()) << "seed " << seed << ": " << status.ToString();
    }
    EXPECT_LT(cluster.world().scheduler().NowMicros() - began, 40 * round_trip * count)
        << "seed " << seed;
  }
}

INSTANTIATE_TEST_SUITE_P(SlowLinks, CollidingCommits,
                         ::testing::Combine(::testing::Values(2, 4), ::testing::Values(40, 150)));

}  // namespace
}  // namespace kvfs::node
