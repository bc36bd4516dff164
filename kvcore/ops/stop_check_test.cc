// `ok-to-stop`, `status` and the maintenance mark, on nodes on simulated machines.
#include "kvcore/ops/stop_check.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <set>

#include "kvcore/base/hash.h"
#include "kvcore/model/keys.h"
#include "kvcore/node/sim_nodes_test_support.h"
#include "kvcore/ops/cluster_admin.h"
#include "tests/support/seeds.h"
#include "tests/support/units.h"

namespace kvfs::ops {
namespace {

client::ClusterClientOptions OptionsOfMount() {
  client::ClusterClientOptions options = node::test::SimNodes::ClientOptions();
  options.refuses_changes = true;
  return options;
}

// Nodes are named by their ids here, which SimNodes counts from 0.
class AdministeredNodes {
 public:
  AdministeredNodes(uint64_t seed, size_t nodes, size_t sites = 1)
      : cluster_(seed, nodes, true, true, 0, sites),
        client_(cluster_.AnotherClient(0, OptionsOfMount())) {
    for (env::NodeId id = 1; id <= nodes; ++id) {
      Attach(id);
    }
    RunFor(20 * kSecond);
  }
  AdministeredNodes(const AdministeredNodes&) = delete;
  AdministeredNodes& operator=(const AdministeredNodes&) = delete;
  ~AdministeredNodes() {
    for (const auto& one : admins_) {
      cluster_.Run(one->Close());
    }
  }

  node::test::SimNodes& cluster() { return cluster_; }
  env::sim::SimMessageBus& bus() { return cluster_.world().bus(); }
  void RunFor(int64_t micros) { cluster_.world().RunFor(micros); }
  uint64_t Draw(uint64_t bound) { return cluster_.world().random().Next() % bound; }

  void Kill(env::NodeId id) { cluster_.Kill(id - 1); }
  void Start(env::NodeId id) {
    cluster_.Start(id - 1);
    cluster_.world().scheduler().RunUntil([&] { return cluster_.node(id - 1) != nullptr; });
    Attach(id);
  }

  AdminResponse Ask(env::NodeId id, const AdminRequest& request) {
    AdminResponse response = cluster_.Run(service_of_.at(id)->Dispatch(request));
    EXPECT_TRUE(StatusOf(response).ok()) << response.message();
    return response;
  }
  // Leaves out the check of the files, which only kvfsd can carry out.
  std::set<std::string> Warnings(env::NodeId id) {
    AdminRequest request;
    request.mutable_status();
    const AdminResponse response = Ask(id, request);
    std::set<std::string> kinds;
    for (const admin::Warning& warning : response.status().cluster().warnings()) {
      if (!warning.is_note() && warning.kind() != "checking-content") {
        kinds.insert(warning.kind());
      }
    }
    return kinds;
  }
  bool IsOkToStop(env::NodeId asked, const std::set<env::NodeId>& ids) {
    AdminRequest request;
    request.mutable_ok_to_stop()->mutable_choice()->mutable_nodes()->Add(ids.begin(), ids.end());
    return Ask(asked, request).ok_to_stop().obstacles().empty();
  }
  void Mark(env::NodeId asked, env::NodeId id, bool is_set) {
    AdminRequest request;
    request.mutable_maintenance()->mutable_choice()->add_nodes(id);
    request.mutable_maintenance()->set_is_set(is_set);
    Ask(asked, request);
  }

  // Returns whether the write of a new file was acknowledged.
  ::testing::AssertionResult Write() {
    const Bytes name = "file" + std::to_string(++writes_);
    const Bytes content = ContentOf(name);
    client::Commit commit;
    commit.chunks.push_back({Sha256(content), {1, writes_, 0, 0}, content});
    commit.txns.push_back(node::test::Put(name, "ck", "value"));
    const Status status = cluster_.Run(client_->Submit(std::move(commit))).status;
    if (!status.ok()) {
      return ::testing::AssertionFailure() << status.ToString();
    }
    files_.push_back(name);
    return ::testing::AssertionSuccess();
  }
  void ExpectAllReadable() {
    for (const Bytes& name : files_) {
      const auto item = cluster_.Run(client_->Get(client::ItemKey(name, "ck")));
      EXPECT_TRUE(item.ok() && item->has_value()) << name;
      const auto bytes = cluster_.Run(client_->ReadChunk(Sha256(ContentOf(name)), 0, 1 << 20));
      EXPECT_TRUE(bytes.ok() && *bytes == ContentOf(name)) << name;
    }
  }
  // REQUIRES: all nodes run.
  size_t CountMissingCopies() {
    const auto layouts = cluster_.node(0)->layouts();
    size_t missing = 0;
    for (const Bytes& name : files_) {
      const replication::ChunkId chunk = Sha256(ContentOf(name));
      const uint32_t partition = layouts->PartitionOf(replication::PlaceOf(chunk));
      for (const env::NodeId id : layouts->current().ChunkReplicas(partition)) {
        const auto has = cluster_.node(id - 1)->store()->Contains(replication::ChunkDataKey(chunk));
        missing += has.ok() && *has ? 0 : 1;
      }
    }
    return missing;
  }
  // Waits for `status` to pass, and checks that it does not pass too early.
  void AwaitHealth() {
    for (int tries = 0; tries < 300 && !Warnings(1).empty(); ++tries) {
      RunFor(kSecond);
    }
    EXPECT_EQ(Warnings(1), std::set<std::string>());
    EXPECT_EQ(CountMissingCopies(), 0U);
  }

 private:
  static Bytes ContentOf(const Bytes& name) { return name + Bytes(5000, 'x'); }

  // The admins of dead nodes stay, because their last requests may still be running.
  void Attach(env::NodeId id) {
    AdminService* const service = services_.emplace_back(std::make_unique<AdminService>()).get();
    admins_.push_back(std::make_unique<ClusterAdmin>(cluster_.node(id - 1)));
    admins_.back()->RegisterWith(service);
    cluster_.node(id - 1)->SetAdmin(
        [service](Bytes request) { return service->Serve(std::move(request)); });
    service_of_[id] = service;
  }

  node::test::SimNodes cluster_;
  client::ClusterClient* const client_;
  std::vector<std::unique_ptr<AdminService>> services_;
  std::vector<std::unique_ptr<ClusterAdmin>> admins_;
  std::map<env::NodeId, AdminService*> service_of_;
  uint64_t writes_ = 0;
  std::vector<Bytes> files_;  // acknowledged
};

class RandomOutages : public ::testing::TestWithParam<uint64_t> {
 protected:
  static constexpr size_t kNodes = 5;

  // A node is cut off or killed during writes, or loses its disk.
  void Disturb() {
    const env::NodeId victim = 1 + nodes_.Draw(kNodes);
    const uint64_t fault = nodes_.Draw(3);
    const bool loses_disk = fault == 2 && nodes_.Warnings(1).empty();
    if (fault == 0) {
      nodes_.bus().Partition({victim});
    } else {
      nodes_.Kill(victim);
    }
    for (int file = 0; file < 6; ++file) {
      nodes_.Write();
    }
    nodes_.RunFor(static_cast<int64_t>(nodes_.Draw(20)) * kSecond);
    if (loses_disk) {
      nodes_.cluster().LoseDisk(victim - 1);
    }
    if (fault == 0) {
      nodes_.bus().MendAll();
    } else {
      nodes_.Start(victim);
    }
  }

  // Returns whether the nodes were stopped.
  bool StopIfAllowed(const std::set<env::NodeId>& ids) {
    if (!nodes_.IsOkToStop(1 + nodes_.Draw(kNodes), ids)) {
      return false;
    }
    for (const env::NodeId id : ids) {
      nodes_.Kill(id);
    }
    nodes_.RunFor(10 * kSecond);
    nodes_.ExpectAllReadable();
    EXPECT_TRUE(nodes_.Write());
    for (const env::NodeId id : ids) {
      nodes_.Start(id);
    }
    return true;
  }

  AdministeredNodes nodes_{GetParam(), kNodes};
};

TEST_P(RandomOutages, OkToStopKeepsFilesUsableAndPassingStatusMeansAllCopies) {
  for (int round = 0; round < 8; ++round) {
    Disturb();
    for (int look = 0; look < 3; ++look) {
      nodes_.RunFor(static_cast<int64_t>(nodes_.Draw(4)) * kSecond);
      if (nodes_.Warnings(1 + nodes_.Draw(kNodes)).empty()) {
        EXPECT_EQ(nodes_.CountMissingCopies(), 0U);
      }
      std::set<env::NodeId> ids = {1 + nodes_.Draw(kNodes)};
      if (nodes_.Draw(3) == 0) {
        ids.insert(1 + nodes_.Draw(kNodes));
      }
      StopIfAllowed(ids);
    }
  }
  nodes_.AwaitHealth();
  // The node that is asked may learn of the last restart later than the one that has passed.
  int refusals = 0;
  for (; refusals < 30 && !StopIfAllowed({2}); ++refusals) {
    nodes_.RunFor(kSecond);
  }
  EXPECT_LT(refusals, 30);
}
INSTANTIATE_TEST_SUITE_P(Seeds, RandomOutages, ::kvfs::test::SeedParameters(4));

TEST(StopCheck, AllowsOneOfThreeNodesButNotASecond) {
  AdministeredNodes nodes(1, 3);
  EXPECT_TRUE(nodes.IsOkToStop(1, {3}));
  EXPECT_FALSE(nodes.IsOkToStop(1, {2, 3}));
  nodes.Kill(3);
  EXPECT_FALSE(nodes.IsOkToStop(1, {2}));
}

TEST(StopCheck, RefusesWhileARemainingNodeIsFull) {
  AdministeredNodes nodes(/*seed=*/1, /*nodes=*/3);
  std::vector<admin::NodeStatus> lines(3);
  for (size_t i = 0; i < lines.size(); ++i) {
    lines[i].set_node_id(i + 1);
    lines[i].set_state("up");
    lines[i].set_answers(true);
    lines[i].set_capacity_bytes(1U << 30);
    lines[i].set_available_bytes(i == 2 ? 0 : 1U << 29);
  }
  const auto layouts = nodes.cluster().node(0)->layouts();
  EXPECT_TRUE(CheckStop(*layouts, lines, {3}, {}).obstacles().empty());
  const admin::OkToStopResponse refused = CheckStop(*layouts, lines, {2}, {});
  ASSERT_EQ(refused.obstacles_size(), 1);
  EXPECT_EQ(refused.obstacles(0).kind(), "disk-full");
}

TEST(StopCheck, RefusesUnknownNamesAndAnEmptyChoice) {
  std::vector<admin::NodeStatus> lines(1);
  lines[0].set_node_id(1);
  lines[0].set_datacentre("east");
  admin::NodeChoice choice;
  EXPECT_FALSE(ChooseNodes(choice, lines).ok());
  choice.add_datacentres("east");
  EXPECT_EQ(*ChooseNodes(choice, lines), std::vector<env::NodeId>{1});
  choice.add_nodes(2);
  EXPECT_FALSE(ChooseNodes(choice, lines).ok());
  choice.clear_nodes();
  choice.add_datacentres("west");
  EXPECT_FALSE(ChooseNodes(choice, lines).ok());
}

TEST(ClusterSurvey, StatusPassesOnlyWhenAReturnedNodeHasItsChunks) {
  AdministeredNodes nodes(2, 3);
  nodes.bus().Partition({3});
  for (int file = 0; file < 20; ++file) {
    ASSERT_TRUE(nodes.Write());
  }
  nodes.RunFor(30 * kSecond);
  ASSERT_EQ(nodes.CountMissingCopies(), 20U);
  nodes.bus().MendAll();
  nodes.AwaitHealth();
}

TEST(ClusterSurvey, ThirdSiteReportsThatTwoOthersAreApart) {
  AdministeredNodes nodes(3, 3, 3);
  nodes.bus().Cut(1, 2);
  nodes.bus().Cut(2, 1);
  nodes.RunFor(30 * kSecond);
  EXPECT_TRUE(nodes.Warnings(3).contains("sites-apart"));
  EXPECT_FALSE(nodes.IsOkToStop(3, {3}));
}

TEST(MaintenanceMark, KeepsAStoppedNodeFromBeingRebuiltEvenIfTheProposerMissedIt) {
  const int64_t rebuild_micros = node::ClusterNodeOptions().rebuild_after_micros + 120 * kSecond;
  AdministeredNodes nodes(4, 5);
  nodes.Kill(1);
  nodes.RunFor(20 * kSecond);
  nodes.Mark(2, 5, true);
  nodes.Start(1);
  nodes.Kill(5);
  nodes.RunFor(rebuild_micros);
  EXPECT_NE(nodes.cluster().node(0)->layouts()->newest().FindMember(5), nullptr);
  nodes.Mark(3, 5, false);
  nodes.RunFor(120 * kSecond);
  EXPECT_EQ(nodes.cluster().node(0)->layouts()->newest().FindMember(5), nullptr);
}

}  // namespace
}  // namespace kvfs::ops
