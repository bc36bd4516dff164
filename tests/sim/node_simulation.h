// NodeSimulation: as Simulation, of whole nodes: with layouts that change, chunks, hints and
// anti-entropy, and with what stands on them. While a nemesis does harm the nodes may come and go
// as those that keep data, and one may lose its disk or its power; then all is quiet, everybody
// must come to an answer, what they were told must be true, and the homes must become identical.
#pragma once

#include <set>
#include <string>

#include "kvcore/env/sim/sim_nemesis.h"
#include "kvcore/env/task_set.h"
#include "kvcore/node/reshaper_test_support.h"
#include "kvcore/proto/admin.pb.h"
#include "tests/sim/node_workload.h"
#include "tests/support/checked_rules.h"

namespace kvfs::sim {

struct NodeSimulationOptions {
  uint64_t seed = 1;
  int clients = 3;
  int operations = 40;       // of each client
  bool reshape = false;      // nodes that keep data come, go and change their weight
  bool wipe = false;         // now and then a node starts again with an empty disk
  bool power_fails = false;  // of one node at a time
  bool blackouts = false;    // of all nodes at once, and not of their clients
  bool bad_disks = false;    // they are full, fail, or flip bits
  bool two_sites = false;    // datacentres of three nodes and of two; not with `reshape`
  size_t local_first_mounts = 0;  // of the clients, on the first nodes
  size_t thin_members = 0;        // of the first three; any further members are thin too
  bool converts = false;          // the cluster gets its journal while quorum mounts work

  bool has_journal() const { return converts || local_first_mounts > 0; }
};

class NodeSimulation {
 public:
  NodeSimulation(const NodeSimulationOptions& options, const MakeNodeWorkload& make);

  // What went wrong, or "". Once.
  std::string Run();

  size_t operations() const { return workload_->operations(); }
  CheckCount checks() const { return workload_->checks(); }
  uint64_t trace_hash() const { return trace_hash_; }
  const env::sim::SimNemesis& nemesis() const { return nemesis_; }
  int layouts() const { return reshaper_.decided(); }
  int wiped() const { return wiped_; }

 private:
  int64_t Now() { return cluster_.world().scheduler().NowMicros(); }
  void Killed(size_t node);
  void LostPower(size_t node);
  void Started(size_t node);
  // Whether all that was acknowledged outlasts it if the node forgets something now.
  bool MayForget(size_t node);
  static bool HoldsAlone(node::ClusterNode* node);
  Task<void> Client(int client);
  Task<void> EnableJournalSoon();
  Task<void> Look(std::string* wrong);
  // Of the nodes' memory and hints, at any time.
  std::string WhatIsBeyondBounds();
  std::string Quiet();
  // Of what is left over in the nodes: branches, hints, differences between homes.
  std::string WhatIsLeft();
  // Compares the key digests of all replicas. Reads the stores directly, to send no messages.
  Result<admin::CompareHomesResponse> CompareReplicas();

  const NodeSimulationOptions options_;
  env::sim::SimRandom random_;
  const std::shared_ptr<testing::CheckedRules::Findings> findings_ =
      std::make_shared<testing::CheckedRules::Findings>();
  node::test::SimNodes cluster_;
  const std::unique_ptr<NodeWorkload> workload_;
  env::TaskSet tasks_;
  node::test::Reshaper reshaper_;
  env::sim::SimNemesis nemesis_;
  int done_ = 0;
  int wiped_ = 0;
  std::set<size_t> holds_alone_;    // of the dead nodes, those that held something that way
  std::map<size_t, bool> has_unmerged_records_;  // when the node last died
  std::map<size_t, bool> has_only_full_copy_;    // the same
  std::set<size_t> has_forgotten_;  // at some time
  bool quiet_ = false;
  uint64_t trace_hash_ = 0;
};

}  // namespace kvfs::sim
