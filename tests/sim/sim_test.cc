// Runs simulations, from one seed to another, and says how to run one that fails again.
//
//     kvfs_sim_test [--seeds A..B | --seed-count N] [--operations N] [--nodes N] [--say-each]
//                   [gtest options]
//
// --operations: of all clients together, in each seed; KVFS_OPERATIONS=N does the same. Without
// --seeds, the variables of tests/support/seeds.h apply, and KVFS_LONG=1 multiplies the count.
#include <gtest/gtest.h>

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/available_sets.h"
#include "tests/sim/counters.h"
#include "tests/sim/edits.h"
#include "tests/sim/node_registers.h"
#include "tests/sim/node_simulation.h"
#include "tests/sim/own_files.h"
#include "tests/sim/registers.h"
#include "tests/sim/repositories.h"
#include "tests/sim/sets.h"
#include "tests/sim/simulation.h"
#include "tests/sim/trees.h"
#include "tests/support/seeds.h"

namespace kvfs::sim {
namespace {

constexpr uint64_t kRepeatEvery = 10;  // seeds that are run twice
constexpr uint64_t kLongRunFactor = 8;
constexpr size_t kMostWaivedPerCheck = 2;

// Of one seed.
struct Told {
  std::string wrong;  // or ""
  size_t operations = 0;
  size_t degraded = 0;
  int layouts = 0;     // decided
  int lost_disks = 0;  // of nodes
  CheckCount checks;
  uint64_t trace_hash = 0;
  int faults[env::sim::kFaultKindCount] = {};
  std::vector<std::string> log;
};
using RunOne = std::function<Told(const SimulationOptions&)>;

template <typename AnySimulation>
Told Run(AnySimulation* simulation) {
  Told told;
  told.wrong = simulation->Run();
  told.operations = simulation->operations();
  told.trace_hash = simulation->trace_hash();
  for (int kind = 0; kind < env::sim::kFaultKindCount; ++kind) {
    told.faults[kind] = simulation->nemesis().Count(static_cast<env::sim::FaultKind>(kind));
  }
  told.log = simulation->nemesis().log();
  return told;
}

struct SimRun {
  test::SeedRange seeds;
  std::optional<test::SeedRange> chosen_seeds;  // --seeds
  std::optional<uint64_t> chosen_count;         // --seed-count
  bool say_each = false;
  SimulationOptions simulation;
  std::string name;
  RunOne run;
};

test::SeedRange SeedsOf(const SimRun& run, uint64_t usual_count) {
  const uint64_t count = run.chosen_count.value_or(usual_count);
  return run.chosen_seeds.value_or(test::Seeds(test::IsLongRun() ? kLongRunFactor * count : count));
}

// One workload over all seeds.
class SeedsTest : public ::testing::Test {
 public:
  explicit SeedsTest(SimRun run) : run_(std::move(run)) {}

  void TestBody() override {
    const auto began = std::chrono::steady_clock::now();
    Told all;
    for (uint64_t seed = run_.seeds.first; seed <= run_.seeds.last && !HasFailure(); ++seed) {
      RunSeed(seed, &all);
    }
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;
    std::printf("seeds %llu..%llu, %zu operations, %.1f seeds per second;",
                static_cast<unsigned long long>(run_.seeds.first),
                static_cast<unsigned long long>(run_.seeds.last), all.operations,
                static_cast<double>(run_.seeds.count()) / took.count());
    const auto say = [](std::string_view what, auto count) {
      if (count > 0) {
        std::printf(" %s: %s", std::string(what).c_str(), std::to_string(count).c_str());
      }
    };
    say("degraded", all.degraded);
    for (int kind = 0; kind < env::sim::kFaultKindCount; ++kind) {
      say(FaultKindName(static_cast<env::sim::FaultKind>(kind)), all.faults[kind]);
    }
    say("layouts", all.layouts);
    say("lost disks", all.lost_disks);
    say("checks applied", all.checks.applied);
    say("checks waived", all.checks.waived);
    std::printf("\n");
    if (run_.seeds.count() > 1) {  // the faults of a single seed may leave nothing to check
      EXPECT_LE(all.checks.waived, kMostWaivedPerCheck * all.checks.applied)
          << "the workload's check hardly ran";
    }
  }

 private:
  void RunSeed(uint64_t seed, Told* all) {
    if (run_.say_each) {
      std::printf("seed %llu\n", static_cast<unsigned long long>(seed));
      std::fflush(stdout);
    }
    SimulationOptions options = run_.simulation;
    options.seed = seed;
    const Told told = run_.run(options);
    all->operations += told.operations;
    all->degraded += told.degraded;
    all->checks.applied += told.checks.applied;
    all->checks.waived += told.checks.waived;
    all->layouts += told.layouts;
    all->lost_disks += told.lost_disks;
    for (int kind = 0; kind < env::sim::kFaultKindCount; ++kind) {
      all->faults[kind] += told.faults[kind];
    }
    if (!told.wrong.empty()) {
      std::string log;
      for (const std::string& line : told.log) {
        log += line + "\n";
      }
      ADD_FAILURE() << told.wrong << "\n"
                    << log << "replay: kvfs_sim_test --gtest_filter=Sim." << run_.name
                    << " --seeds " << seed << ".." << seed << " --operations "
                    << options.operations * options.clients << " --nodes " << options.nodes;
      return;
    }
    if (seed % kRepeatEvery == 0) {
      EXPECT_EQ(told.trace_hash, run_.run(options).trace_hash)
          << "seed " << seed << " does not repeat itself";
    }
  }

  const SimRun run_;
};

void RegisterOne(const std::string& name, SimRun run) {
  run.name = name;
  ::testing::RegisterTest("Sim", name.c_str(), nullptr, nullptr, __FILE__, __LINE__,
                          [run]() -> ::testing::Test* { return new SeedsTest(run); });
}

// With the power as it is, failing in places, and failing everywhere.
template <typename Kind>
void Register(const std::string& name, SimRun run) {
  run.seeds = SeedsOf(run, kRepeatEvery);
  run.run = [](const SimulationOptions& options) {
    Simulation simulation(options,
                          [](const WorkloadParts& parts) { return std::make_unique<Kind>(parts); });
    Told told = Run(&simulation);
    told.degraded = simulation.degraded();
    return told;
  };
  for (const Power power : {Power::kStays, Power::kFailsInPlaces, Power::kFailsEverywhere}) {
    run.simulation.power = power;
    RegisterOne(name + (power == Power::kStays           ? ""
                        : power == Power::kFailsInPlaces ? "PowerLoss"
                                                         : "Blackout"),
                run);
  }
}

enum class Cluster : uint8_t {
  kQuorum,
  kLocalFirst,  // all mounts are or, in every second seed, all but one
  kThin,        // the same, with thin members
  kConverted,   // as NodeSimulationOptions::converts
};

// On whole nodes: as they are, and with each kind of trouble more.
template <typename Kind>
void RegisterOnNodes(const std::string& name, SimRun run, Cluster cluster = Cluster::kQuorum) {
  const std::pair<std::string, NodeSimulationOptions> troubles[] = {
      {"", {}},
      {"LostDisks", {.wipe = true}},
      {"PowerLoss", {.power_fails = true}},
      {"Blackout", {.blackouts = true}},
      {"BadDisks", {.bad_disks = true}},
      {"TwoSites", {.two_sites = true}},
      {"Reshaped", {.reshape = true}},
      {"AllAtOnce", {.reshape = true, .wipe = true, .power_fails = true, .bad_disks = true}}};
  for (const auto& [trouble, its_options] : troubles) {
    run.seeds = SeedsOf(run, 2);  // two seeds give both mixes of mounts
    run.run = [base = its_options, cluster](const SimulationOptions& given) {
      const bool has_thin = cluster == Cluster::kThin;
      const bool has_local_first = has_thin || cluster == Cluster::kLocalFirst;
      NodeSimulationOptions options = base;
      options.seed = given.seed;
      options.operations = given.operations;
      options.local_first_mounts = has_local_first ? options.clients - given.seed % 2 : 0;
      options.converts = cluster == Cluster::kConverted;
      options.thin_members = has_thin ? 1 + given.seed / 2 % 2 : 0;
      NodeSimulation simulation(
          options, [](const NodeWorkloadParts& parts) { return std::make_unique<Kind>(parts); });
      Told told = Run(&simulation);
      told.checks = simulation.checks();
      told.layouts = simulation.layouts();
      told.lost_disks = simulation.wiped();
      return told;
    };
    RegisterOne(name + trouble, run);
  }
}

bool ReadOperations(const std::string& text, SimRun* run) {
  const int number = std::atoi(text.c_str());
  if (number > 0) {
    run->simulation.operations = (number + run->simulation.clients - 1) / run->simulation.clients;
  }
  return number > 0;
}

// False: what they are is told.
bool ReadArguments(int argc, char** argv, SimRun* run) {
  if (const char* operations = std::getenv("KVFS_OPERATIONS");
      operations != nullptr && !ReadOperations(operations, run)) {
    std::fprintf(stderr, "KVFS_OPERATIONS must be 1 or more\n");
    return false;
  }
  for (int i = 1; i < argc; ++i) {
    const std::string name = argv[i];
    if (name == "--say-each") {
      run->say_each = true;
      continue;
    }
    const std::string value = i + 1 < argc ? argv[++i] : "";
    if (const auto seeds = test::ParseSeedRange(value); name == "--seeds" && seeds) {
      run->chosen_seeds = seeds;
      continue;
    }
    const int number = std::atoi(value.c_str());
    if (name == "--seed-count" && number > 0) {
      run->chosen_count = number;
      continue;
    }
    if (name == "--operations" && ReadOperations(value, run)) {
      continue;
    }
    if (name == "--nodes" && number >= 0 && number <= 9) {
      run->simulation.nodes = number;
    } else {
      std::fprintf(stderr,
                   "usage: kvfs_sim_test [--seeds A..B | --seed-count N] [--operations N] "
                   "[--nodes 0..9] [--say-each] [gtest options]\n");
      return false;
    }
  }
  return true;
}

}  // namespace
}  // namespace kvfs::sim

int main(int argc, char** argv) {
  ::testing::InitGoogleTest(&argc, argv);
  using kvfs::sim::Cluster;
  kvfs::sim::SimRun run;
  if (!kvfs::sim::ReadArguments(argc, argv, &run)) {
    return 2;
  }
  kvfs::sim::Register<kvfs::sim::Registers>("Registers", run);
  kvfs::sim::Register<kvfs::sim::Counters>("Counters", run);
  kvfs::sim::Register<kvfs::sim::Sets>("Sets", run);
  kvfs::sim::Register<kvfs::sim::AvailableSets>("AvailableSets", run);
  kvfs::sim::RegisterOnNodes<kvfs::sim::NodeRegisters>("NodeRegisters", run);
  kvfs::sim::RegisterOnNodes<kvfs::sim::Trees>("Trees", run);
  kvfs::sim::RegisterOnNodes<kvfs::sim::Edits>("Edits", run);
  kvfs::sim::RegisterOnNodes<kvfs::sim::OwnFiles>("OwnFiles", run);
  kvfs::sim::RegisterOnNodes<kvfs::sim::Trees>("LocalFirstTrees", run, Cluster::kLocalFirst);
  kvfs::sim::RegisterOnNodes<kvfs::sim::Edits>("LocalFirstEdits", run, Cluster::kLocalFirst);
  kvfs::sim::RegisterOnNodes<kvfs::sim::Repositories>("LocalFirstRepositories", run,
                                                      Cluster::kLocalFirst);
  kvfs::sim::RegisterOnNodes<kvfs::sim::Trees>("ThinTrees", run, Cluster::kThin);
  kvfs::sim::RegisterOnNodes<kvfs::sim::Edits>("ThinEdits", run, Cluster::kThin);
  kvfs::sim::RegisterOnNodes<kvfs::sim::Repositories>("ThinRepositories", run, Cluster::kThin);
  kvfs::sim::RegisterOnNodes<kvfs::sim::Trees>("ConvertedTrees", run, Cluster::kConverted);
  kvfs::sim::RegisterOnNodes<kvfs::sim::Edits>("ConvertedEdits", run, Cluster::kConverted);
  return RUN_ALL_TESTS();
}
