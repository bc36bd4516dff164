#include "kvcore/journal/log/frontier.h"

#include <gtest/gtest.h>
#include <algorithm>
#include <array>
#include <random>

namespace kvfs::journal {
namespace {

TEST(Frontier, SharedBasesChangeNoResult) {
  constexpr uint64_t kActors = 6;
  using Model = std::array<uint64_t, kActors>;
  std::array<Frontier, 4> frontiers;
  std::array<Model, 4> models{};
  std::seed_seq seed{1};
  std::mt19937 random(seed);
  for (uint64_t step = 0; step < 20'000; ++step) {
    const size_t a = random() % frontiers.size();
    const size_t b = random() % frontiers.size();
    const uint64_t actor = random() % kActors;
    switch (random() % 6) {
      case 0:
        frontiers[a].Compact();
        break;
      case 1:
        frontiers[a].ShareBaseOf(frontiers[b]);
        break;
      case 2:
        JoinInto(&frontiers[a], frontiers[b]);
        std::ranges::transform(models[a], models[b], models[a].begin(), std::ranges::max);
        break;
      case 3:
        frontiers[a] = Meet(frontiers[a], frontiers[b]);
        std::ranges::transform(models[a], models[b], models[a].begin(), std::ranges::min);
        break;
      case 4:
        frontiers[a] = frontiers[a].ToCounts();
        break;
      default:
        ASSERT_TRUE(Raise(&frontiers[a], actor, ++models[a][actor]));
    }
    ASSERT_EQ(CountOf(frontiers[a], actor), models[a][actor]) << step;
    ASSERT_EQ(CountOf(Ahead(frontiers[a], frontiers[b]), actor),
              models[a][actor] > models[b][actor] ? models[a][actor] : 0)
        << step;
    ASSERT_EQ(frontiers[a] == frontiers[b], models[a] == models[b]) << step;
  }
}

}  // namespace
}  // namespace kvfs::journal
