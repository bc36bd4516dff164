// What a read tells at each level, and what becomes of homes that lag. Three homes on stores in
// memory, each of which may be out of reach.
#include "kvcore/replication/coordinator/coordinator.h"

#include <gtest/gtest.h>

#include "kvcore/model/keys.h"
#include "kvcore/replication/replication_test_support.h"
#include "tests/support/memory_local_store.h"
#include "tests/support/step_env.h"
#include "tests/support/units.h"

namespace kvfs::replication {
namespace {

class CoordinatorTest : public ::testing::Test {
 protected:
  struct Node {
    Node(CoordinatorTest* test, env::NodeId number, const HomeOptions& options)
        : peers(number),
          dots(NumberSource::Open({.key = NodeLocalKey("dots"), .block = 1000}, &store, &test->env_)
                   .value()),
          replica(options, &store, &peers, &test->env_),
          primary({.self = number, .storage_epoch = number}, {.placement = &test->homes_,
                                                              .replica = &replica,
                                                              .peers = &peers,
                                                              .store = &store,
                                                              .dots = dots.get(),
                                                              .hybrid_clock = &hybrid_clock,
                                                              .clock = &test->env_,
                                                              .scheduler = &test->env_}),
          service(&replica, &primary) {}
    testing::MemoryLocalStore store;
    DirectPeers peers;
    versioning::HybridClock hybrid_clock{60'000};
    std::unique_ptr<NumberSource> dots;
    Replica replica;
    ReplicatedPrimary primary;
    Service service;
  };

  explicit CoordinatorTest(const HomeOptions& options = {})
      : peers_(99), coordinator_({}, &homes_, &peers_, &env_, &env_) {
    for (env::NodeId number = 1; number <= 3; ++number) {
      nodes_.push_back(std::make_unique<Node>(this, number, options));
    }
    for (env::NodeId number = 1; number <= 3; ++number) {
      Connect(number);
    }
  }
  ~CoordinatorTest() override { env_.Await(Closed()); }
  Task<bool> Closed() {
    co_await coordinator_.Close();
    for (const auto& node : nodes_) {
      co_await node->primary.Close();
    }
    co_return true;
  }
  Node& At(env::NodeId number) { return *nodes_[number - 1]; }
  // Whether others reach it.
  void Connect(env::NodeId number) {
    peers_.Add(number, &At(number).service);
    for (const auto& node : nodes_) {
      node->peers.Add(number, &At(number).service);
    }
  }
  void Cut(env::NodeId number) {
    peers_.Remove(number);
    for (const auto& node : nodes_) {
      node->peers.Remove(number);
    }
    At(number).peers.Add(number, &At(number).service);  // but itself
  }
  void Put(const Bytes& value) {
    Txn txn;
    txn.pk = "pk";
    txn.writes.push_back({Write::Kind::kPut, "a", value});
    const OpId op{1, ++last_op_};
    const auto result =
        env_.Await(coordinator_.Submit(txn, op, true, false, {&env_, 10 * kSecond}));
    ASSERT_TRUE(result.status.ok()) << result.status.ToString();
    env_.Advance(kSecond);
  }
  // "" = an error.
  Bytes Get(Level level) {
    std::vector<Bytes> cks(1, "a");
    const auto items = env_.Await(coordinator_.Read("pk", std::move(cks), {&env_, kSecond}, level));
    return items.ok() && (*items)[0].has_value() ? (*items)[0]->value() : "";
  }

  testing::StepEnv env_;
  FixedHomes homes_{{1, 2, 3}};
  std::vector<std::unique_ptr<Node>> nodes_;
  DirectPeers peers_;
  Coordinator coordinator_;
  uint64_t last_op_ = 0;
};

// What one home holds may be old; a quorum never is.
TEST_F(CoordinatorTest, AQuorumSeesWhatOneHomeHasMissed) {
  Put("old");
  Cut(1);
  Put("new");
  Connect(1);
  EXPECT_EQ(Get(Level::kOne), "old");
  EXPECT_EQ(Get(Level::kQuorum), "new");
}

class CoordinatorRecoveryTest : public CoordinatorTest {
 protected:
  CoordinatorRecoveryTest() : CoordinatorTest(WithBootId()) {}
  // Without a boot id, no partition is ever recovering.
  static HomeOptions WithBootId() {
    HomeOptions options;
    options.boot_id = "boot";
    return options;
  }
};

// The unreachable replicas are asked after the recovering one, and must not hide its error.
TEST_F(CoordinatorRecoveryTest, ErrorNamesThePowerLossOfTheOnlyReachableReplica) {
  const uint32_t partition = PartitionOf(PlaceOf("pk"), HomeOptions().partition_bits);
  ASSERT_TRUE(At(1).store.Apply({RecoveringWrite(partition)}, {}).ok());
  Cut(2);
  Cut(3);
  Txn txn;
  txn.pk = "pk";
  txn.writes.push_back({Write::Kind::kPut, "a", "value"});
  const Status written =
      env_.Await(coordinator_.Submit(txn, {1, 1}, true, false, {&env_, kSecond})).status;
  std::vector<Bytes> cks(1, "a");
  const Status read =
      env_.Await(coordinator_.Read("pk", std::move(cks), {&env_, kSecond}, Level::kQuorum))
          .status();
  for (const Status& status : {written, read}) {
    EXPECT_EQ(status.code(), Code::kUnavailable);
    EXPECT_NE(status.message().find("power loss"), std::string::npos) << status.message();
    EXPECT_NE(status.message().find("start the other nodes"), std::string::npos);
  }
}

TEST_F(CoordinatorTest, OneHomeIsEnoughForOne) {
  Put("value");  // held by 1 and 2
  Cut(1);
  Cut(3);
  EXPECT_EQ(Get(Level::kOne), "value");
  EXPECT_EQ(Get(Level::kQuorum), "");
}

TEST_F(CoordinatorTest, AllMeansAll) {
  Put("value");
  EXPECT_EQ(Get(Level::kAll), "value");
  Cut(3);
  EXPECT_EQ(Get(Level::kQuorum), "value");
  EXPECT_EQ(Get(Level::kAll), "");
  Put("new");
  Connect(3);
  EXPECT_EQ(Get(Level::kAll), "new");
  EXPECT_EQ(At(3).replica.store.StateOf("pk").value(), At(2).replica.store.StateOf("pk").value());
}

// Only its primary may bring a home forward.
TEST_F(CoordinatorTest, AHomeSeenToLagIsRepaired) {
  Put("old");
  Cut(2);
  Put("new");
  Connect(2);
  EXPECT_NE(At(2).replica.store.StateOf("pk").value(), At(1).replica.store.StateOf("pk").value());
  EXPECT_EQ(Get(Level::kQuorum), "new");
  env_.Advance(5 * kSecond);
  EXPECT_EQ(At(2).replica.store.StateOf("pk").value(), At(1).replica.store.StateOf("pk").value());
  EXPECT_EQ(At(2).store.Contents().count(PkPrefix("pk") + "a"), 1u);
}

}  // namespace
}  // namespace kvfs::replication
