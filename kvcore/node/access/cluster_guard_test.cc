#include "kvcore/node/access/cluster_guard.h"

#include <gtest/gtest.h>

#include <vector>

#include "kvcore/node/rpc/bus_fork.h"
#include "kvcore/proto/rpc.pb.h"
#include "tests/support/step_env.h"

namespace kvfs::node {
namespace {

// Delivers every message at once.
class DirectBus final : public env::MessageBus {
 public:
  void SetHandler(env::NodeId self, Handler handler) override { handlers_[self] = handler; }
  Status Send(env::Message message) override {
    ++sent;
    handlers_.at(message.to)(message);
    return Status::Ok();
  }

  int sent = 0;

 private:
  std::map<env::NodeId, Handler> handlers_;
};

class ClusterGuardTest : public ::testing::Test {
 protected:
  // Layouts above `newest_layout` are foreign to it.
  struct Peer {
    Peer(ClusterGuardTest* test, env::NodeId node, client::ClusterUid uid,
         uint64_t newest_layout = UINT64_MAX)
        : self(node),
          guard({.uid = uid,
                 .is_foreign_layout = [=](uint64_t number) { return number > newest_layout; },
                 .on_refusal = [this](const Refusal& refusal) { refusals.push_back(refusal); }},
                &test->bus_, &test->env_) {
      guard.SetHandler(self, [this](const env::Message&) { ++received; });
    }

    void Send(const Peer& to, uint16_t type = kMembershipType, uint64_t layout = 0) {
      pb::RpcHeader header;
      header.set_layout_number(layout);
      env::Message message;
      message.from = self;
      message.to = to.self;
      message.type = type;
      message.storage_epoch = storage_epoch;
      message.header = header.SerializeAsString();
      EXPECT_TRUE(guard.Send(std::move(message)).ok());
    }

    const env::NodeId self;
    uint64_t storage_epoch = 1;
    int received = 0;
    std::vector<Refusal> refusals;
    ClusterGuard guard;
  };

  testing::StepEnv env_;
  DirectBus bus_;
};

TEST_F(ClusterGuardTest, AdmitsTheSameClusterAndPeersWithoutUid) {
  Peer first(this, 1, 7);
  Peer second(this, 2, 7);
  Peer older(this, 3, client::kUnknownCluster);
  second.Send(first);
  older.Send(first);
  first.Send(older);
  EXPECT_EQ(first.received, 2);
  EXPECT_EQ(older.received, 1);
  EXPECT_EQ(first.guard.refused(), 0u);
}

TEST_F(ClusterGuardTest, RefusesAnotherClusterAndBothSidesReportIt) {
  Peer ours(this, 1, client::kUnknownCluster);
  Peer theirs(this, 2, 9);
  ours.guard.SetUid(7);
  theirs.Send(ours);
  EXPECT_EQ(ours.received + theirs.received, 0);
  ASSERT_EQ(ours.refusals.size(), 1u);
  ASSERT_EQ(theirs.refusals.size(), 1u);
  EXPECT_EQ(ours.refusals[0].peer, 2u);
  EXPECT_FALSE(ours.refusals[0].by_peer);
  EXPECT_EQ(theirs.refusals[0].peer, 1u);
  EXPECT_TRUE(theirs.refusals[0].by_peer);
  EXPECT_EQ(theirs.refusals[0].cause, Refusal::Cause::kOtherCluster);
}

TEST_F(ClusterGuardTest, LimitsRepliesAndReports) {
  Peer ours(this, 1, 7);
  Peer theirs(this, 2, 9);
  for (int i = 0; i < 100; ++i) {
    theirs.Send(ours);
  }
  EXPECT_EQ(bus_.sent, 101);
  EXPECT_EQ(ours.guard.refused(), 100u);
  EXPECT_EQ(ours.refusals.size(), 1u);
  env_.Advance(60'000'000);
  theirs.Send(ours);
  EXPECT_EQ(ours.refusals.size(), 2u);
}

TEST_F(ClusterGuardTest, ForeignLayoutShutsOutThatStoreOnly) {
  Peer alone(this, 1, 7, /*newest_layout=*/1);
  Peer older(this, 2, client::kUnknownCluster);
  older.Send(alone, kRpcType, 1);
  EXPECT_EQ(alone.received, 1);
  older.Send(alone, kRpcType, 2);
  older.Send(alone, kMembershipType);
  EXPECT_EQ(alone.received, 1);
  ASSERT_EQ(older.refusals.size(), 1u);
  EXPECT_EQ(older.refusals[0].cause, Refusal::Cause::kOtherHistory);
  older.storage_epoch = 2;  // the machine joins with an empty directory
  older.Send(alone, kRpcType, 1);
  EXPECT_EQ(alone.received, 2);
}

}  // namespace
}  // namespace kvfs::node
