#include "tests/sim/node_simulation.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "kvcore/ops/compare_homes.h"
#include "kvcore/ops/convergence.h"
#include "kvcore/ops/node_metrics.h"

#include "tests/sim/thin_members.h"
#include "tests/sim/workload.h"

namespace kvfs::sim {
namespace {

using env::sim::Happens;
using env::sim::Uniform;
using node::test::MayLackChunks;
using node::test::SimNodes;

constexpr int kLooks = 20;  // a minute apart
// What SimNodes gives an engine for its cache and two memtables, and a large batch in each of
// these.
constexpr uint64_t kEngineBytes = 2u << 20;
constexpr uint64_t kFewHints = 3;           // in every fourth seed
constexpr uint64_t kTinySliceBytes = 1024;  // in every third seed

env::sim::FaultPlan DrawPlan(const NodeSimulationOptions& options, const SimNodes& cluster,
                             env::Random& random) {
  using env::sim::FaultKind;
  env::sim::FaultPlan plan = env::sim::DrawFaultPlan({}, random);
  if (options.power_fails) {
    plan.kinds.push_back(FaultKind::kPowerLoss);
  }
  if (options.blackouts) {
    plan.kinds.push_back(FaultKind::kBlackout);
  }
  if (options.bad_disks) {
    plan.kinds.insert(plan.kinds.end(),
                      {FaultKind::kFullDisk, FaultKind::kFailingDisk, FaultKind::kFlippingDisk});
  }
  if (options.two_sites) {
    plan.kinds.push_back(FaultKind::kSiteCut);
    plan.site = {2, 4, cluster.ClientId(1)};
  }
  plan.mortal_machines = cluster.nodes();  // who asks does not die
  return plan;
}

// In a blackout it matters whether partitions have their disks in common.
size_t MembersOf(const NodeSimulationOptions& options) {
  return options.two_sites                                                      ? 5
         : options.blackouts && options.seed % 2 == 0 && !options.has_journal() ? 6
                                                                                : 3;
}

}  // namespace

NodeSimulation::NodeSimulation(const NodeSimulationOptions& options, const MakeNodeWorkload& make)
    : options_(options),
      random_(options.seed ^ 0x5eed),
      cluster_(options.seed, options.reshape ? 5 : MembersOf(options), /*shuffle=*/true,
               /*gossip=*/options.reshape, MembersOf(options),
               /*sites=*/options.two_sites ? 2 : 1,
               [this, seed = options.seed](node::ClusterNodeOptions* node) {
                 node->journal.rules = std::make_shared<testing::CheckedRules>(findings_);
                 node->journal.cache_bytes = 200'000;
                 if (seed % 4 == 0) {
                   node->chunks.max_hints = kFewHints;
                 }
                 if (seed % 3 == 0) {
                   node->home.branch_slice_bytes = node->home.page_bytes = kTinySliceBytes;
                 }
               }),
      workload_(make({.cluster = &cluster_,
                      .random = &random_,
                      .clients = options.clients,
                      .syncs = options.blackouts || (options.power_fails && options.has_journal()),
                      .near = options.two_sites && options.seed % 2 == 0 ? "site1" : "",
                      .local_first_mounts = options.local_first_mounts,
                      .disks_work = !options.bad_disks})),
      tasks_(&cluster_.world().scheduler()),
      reshaper_(&cluster_, &random_, 3),
      nemesis_(&cluster_.world(), DrawPlan(options, cluster_, random_),
               {.killed = [this](size_t node) { Killed(node); },
                .start = [this](size_t node) { Started(node); },
                .may_lose_power = [this](size_t node) { return MayForget(node); },
                .lost_power = [this](size_t node) { LostPower(node); }}) {}

void NodeSimulation::Killed(size_t number) {
  node::ClusterNode* const node = cluster_.node(number);
  holds_alone_.erase(number);
  if (node != nullptr && HoldsAlone(node)) {
    holds_alone_.insert(number);
  }
  if (node != nullptr) {
    has_unmerged_records_[number] = node->journal()->HasUnmergedRecords();
  }
  has_only_full_copy_[number] =
      options_.thin_members > 0 && (!cluster_.AllUp() || HasOnlyFullCopy(&cluster_, number));
  cluster_.Killed(number);
}

// What was taken in without a majority may be nowhere else.
bool NodeSimulation::HoldsAlone(node::ClusterNode* node) {
  const auto branched = node->replica()->branches.List({}, 1);
  const auto chunks = node->chunks()->HintCount();
  return !branched.ok() || !branched->empty() || !chunks.ok() || *chunks > 0;
}

bool NodeSimulation::MayForget(size_t number) {
  for (size_t other = 0; other < cluster_.nodes(); ++other) {
    node::ClusterNode* const node = cluster_.node(other);
    // Chunks come back later than names, and two that have lost theirs are a majority.
    if (other != number && (node == nullptr || !node->IsSound() ||
                            (has_forgotten_.contains(other) && MayLackChunks(node)))) {
      return false;
    }
  }
  node::ClusterNode* const node = cluster_.node(number);
  return node == nullptr ? !holds_alone_.contains(number) : !HoldsAlone(node);
}

void NodeSimulation::LostPower(size_t number) {
  has_forgotten_.insert(number);
  cluster_.LostPower(number);
}

void NodeSimulation::Started(size_t number) {
  // Synced records survive a power loss, but not the loss of their only disk.
  if (options_.wipe && MayForget(number) && !has_unmerged_records_[number] &&
      !has_only_full_copy_[number] && Happens(random_, 0.3)) {
    has_forgotten_.insert(number);
    cluster_.LoseDisk(number);
    ++wiped_;
  }
  cluster_.Start(number);
}

Task<void> NodeSimulation::Client(int client) {
  for (int i = 0; i < options_.operations && !quiet_; ++i) {
    co_await workload_->Step(client, i);
    const auto pause = static_cast<int64_t>(Uniform(random_, 100'000));
    co_await env::SleepFor(&cluster_.world().scheduler(), pause);
  }
  ++done_;
}

Task<void> NodeSimulation::EnableJournalSoon() {
  auto& scheduler = cluster_.world().scheduler();
  co_await env::SleepFor(&scheduler,
                         static_cast<int64_t>(Uniform(random_, options_.operations * 100'000)));
  for (bool is_known = false; !is_known;) {  // a node can lose its journal with its disk
    if (node::ClusterNode* const node = cluster_.node(Uniform(random_, 3))) {
      cluster_.Hold(node);
      const Status enabled = co_await node->journal()->EnableCluster();
      is_known = enabled.ok() && node->journal()->shared().progress->ReachesMajority();
      cluster_.Release(node);
    }
    co_await env::SleepFor(&scheduler, kSecond);
  }
  ++done_;
}

std::string NodeSimulation::Run() {
  cluster_.Run(workload_->Setup());
  if (options_.thin_members > 0) {
    MakeLastMembersThin(&cluster_, options_.thin_members + MembersOf(options_) - 3);
  }
  nemesis_.Start();
  for (int client = 0; client < options_.clients; ++client) {
    tasks_.Start(Client(client));
  }
  if (options_.converts) {
    --done_;
    tasks_.Start(EnableJournalSoon());
  }
  if (options_.reshape) {
    reshaper_.keeps_full_replicas = options_.has_journal();
    tasks_.Start(reshaper_.Run(&quiet_));
  }
  const int64_t end = Now() + kMinute + options_.operations * kSecond;
  std::string excess;
  for (int step = 0; done_ < options_.clients && Now() < end && excess.empty(); ++step) {
    cluster_.world().RunFor(kSecond / 50);
    cluster_.Bury();
    excess = WhatIsBeyondBounds();
    if (options_.thin_members > 0 && step % 10 == 0 && cluster_.AllUp()) {
      excess += FindStrayChunk(&cluster_);
    }
  }
  std::string wrong = Quiet();
  cluster_.Run(workload_->Close());
  trace_hash_ = cluster_.world().trace_hash();
  if (!findings_->first_difference.empty()) {
    return "a node's tree differs from the whole derivation: " + findings_->first_difference;
  }
  return excess.empty() ? wrong : excess;
}

std::string NodeSimulation::WhatIsBeyondBounds() {
  for (size_t number = 0; number < cluster_.nodes(); ++number) {
    node::ClusterNode* const node = cluster_.node(number);
    if (node == nullptr) {
      continue;
    }
    const std::string name = "node " + std::to_string(number + 1);
    if (const uint64_t bytes = node->db()->GetStats().memory_bytes; bytes > kEngineBytes) {
      return name + " has " + std::to_string(bytes) + " bytes in its engine's memory";
    }
    const auto chunks = node->chunks()->HintCount();
    uint64_t hints = chunks.ok() ? *chunks : 0;
    for (const auto& [home, keys] : node->primary()->Hints()) {
      hints = std::max<uint64_t>(hints, keys);
    }
    if (hints > node->chunks()->max_hints()) {
      return name + " has " + std::to_string(hints) + " hints";
    }
  }
  return "";
}

std::string NodeSimulation::Quiet() {
  auto& scheduler = cluster_.world().scheduler();
  quiet_ = true;
  nemesis_.Quieten();
  if (!scheduler.RunUntil([&] { return cluster_.AllUp(); }, kMinute)) {
    return "a node has not come up a minute after the last fault";
  }
  const auto is_over = [&] { return done_ == options_.clients && !reshaper_.is_running(); };
  if (!scheduler.RunUntil(is_over, 5 * kMinute)) {
    return "clients still wait five minutes after the last fault";
  }
  if (!scheduler.RunUntil([&] { return reshaper_.NothingMoves(); }, 5 * kMinute)) {
    return "what the layout moves is not where it belongs five minutes after the last fault";
  }
  std::string wrong;
  for (int look = 0; look < kLooks; ++look) {
    wrong.clear();
    cluster_.Run(Look(&wrong));
    if (wrong.empty() && !WhatIsLeft().empty()) {
      cluster_.world().RunFor(kSecond);  // a look can write a record, whose reports are gathered
      wrong = WhatIsLeft();
    }
    if (wrong.empty()) {
      break;
    }
    cluster_.world().RunFor(kMinute);
  }
  return wrong;
}

Task<void> NodeSimulation::Look(std::string* wrong) { *wrong = co_await workload_->Check(); }

std::string NodeSimulation::WhatIsLeft() {
  std::vector<admin::HintsResponse> hints;
  for (size_t number = 0; number < cluster_.nodes(); ++number) {
    node::ClusterNode* const node = cluster_.node(number);
    const std::string name = "node " + std::to_string(number + 1);
    if (!node->IsSound()) {
      return name + " is not rebuilt";
    }
    if (options_.has_journal() && node->journal()->shared().is_member() &&
        !node->journal()->shared().base->is_erased()) {
      return name + " still has the items from before the conversion";
    }
    const auto of_node = ops::DescribeHints(node);
    if (!of_node.ok()) {
      return name + ": " + of_node.status().ToString();
    }
    if (!of_node->behind().empty()) {
      return name + " still notes that others lag";
    }
    hints.push_back(*of_node);
  }
  const auto comparison = CompareReplicas();
  if (!comparison.ok()) {
    return comparison.status().ToString();
  }
  if (ops::AssessConvergence(*comparison, hints).IsQuiescent()) {
    return "";
  }
  std::string left = "not converged";
  for (size_t node = 0; node < hints.size(); ++node) {
    left += "; node " + std::to_string(node + 1) + " has " +
            std::to_string(hints[node].unmerged_keys()) + " branches and " +
            std::to_string(hints[node].chunks()) + " hinted chunks and " +
            std::to_string(hints[node].unmerged_changes()) + " unmerged records";
  }
  for (const auto& partition : comparison->partitions()) {
    left += "; the replicas of partition " + std::to_string(partition.partition()) + " differ";
  }
  return left;
}

// Leaves `to_settle` at 0: only mounts resolve merged directories, and not every workload has one.
Result<admin::CompareHomesResponse> NodeSimulation::CompareReplicas() {
  // Whoever keeps nothing may not have heard of the latest layout.
  size_t latest = 0;
  for (size_t node = 1; node < cluster_.nodes(); ++node) {
    if (cluster_.node(node)->layouts()->stage().id.number >
        cluster_.node(latest)->layouts()->stage().id.number) {
      latest = node;
    }
  }
  const client::RingPlacement& placement = *cluster_.node(latest)->placement();
  std::vector<std::vector<env::NodeId>> replicas;
  std::map<env::NodeId, ops::SumsOfHome> digests;
  for (uint32_t partition = 0; partition < 1u << SimNodes::kPartitionBits; ++partition) {
    const uint32_t places = 65'536u >> SimNodes::kPartitionBits;
    replicas.push_back(placement.HomesOf(partition));
    for (const env::NodeId replica : replicas.back()) {
      auto* const store = cluster_.node(replica - 1)->store();
      KVFS_ASSIGN_OR_RETURN(const auto keys, store->Sums(antientropy::Tree::kKeys,
                                                         {{partition * places, places, places}}));
      digests[replica].keys[partition] = keys.front();
      digests[replica].chunks[partition] = {};  // may differ in a quiescent cluster
    }
  }
  return ops::FindDifferences(replicas, digests);
}

}  // namespace kvfs::sim
