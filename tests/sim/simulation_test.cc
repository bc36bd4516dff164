#include "tests/sim/simulation.h"

#include <gtest/gtest.h>

#include <optional>

namespace kvfs::sim {
namespace {

// Writes while the simulation makes its last checks, as the requests of a client that gave up do.
class LateWrites final : public Workload {
 public:
  explicit LateWrites(const WorkloadParts& parts) : Workload(parts), cluster_(parts.cluster) {}
  ~LateWrites() override {
    if (writing_.has_value()) {
      cluster_->world().Run(std::move(*writing_));
    }
  }

  Task<void> Step(int /*client*/, int /*number*/) override { co_return; }
  Task<std::string> Check() override {
    writing_.emplace(KeepWriting());
    co_return "";
  }
  // The first key is written again while the others are read.
  std::vector<std::string> Pks() const override { return {"written", "a", "b", "c"}; }
  size_t operations() const override { return 0; }

 private:
  Task<void> KeepWriting() {
    constexpr int kWrites = 50;
    for (int number = 0; number < kWrites; ++number) {
      replication::Txn txn;
      txn.pk = "written";
      txn.writes.push_back({replication::Write::Kind::kPut, "item", std::to_string(number)});
      (void)co_await Submit(0, number, std::move(txn));
    }
  }

  SimCluster* const cluster_;
  std::optional<Task<void>> writing_;
};

TEST(Simulation, WriteInFlightIsNoDifferenceBetweenReplicas) {
  // Each seed meets the writes at another point.
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    Simulation simulation({.seed = seed, .operations = 0}, [](const WorkloadParts& parts) {
      return std::make_unique<LateWrites>(parts);
    });
    EXPECT_EQ(simulation.Run(), "") << "seed " << seed;
  }
}

}  // namespace
}  // namespace kvfs::sim
