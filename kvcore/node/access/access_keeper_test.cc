#include "kvcore/node/access/access_keeper.h"

#include <gtest/gtest.h>

#include <memory>
#include <set>

#include "kvcore/env/sim/sim_clock.h"
#include "kvcore/env/sim/sim_scheduler.h"
#include "kvcore/proto/rpc.pb.h"
#include "tests/support/memory_local_store.h"

namespace kvfs::node {
namespace {

using replication::Method;

constexpr env::NodeId kClientBit = uint64_t{1} << 63;

AccessKey KeyStartingWith(uint8_t first) {
  AccessKey key{};
  key[0] = first;
  return key;
}

Grant Of(uint8_t key, Role role, env::NodeId node = 0) {
  Grant grant;
  grant.key = KeyStartingWith(key);
  grant.role = role;
  grant.node = node;
  return grant;
}

env::NodeId NumberOf(const AccessKey& key) { return kClientBit | uint64_t{key[0]} << 32; }

// Three keepers that reach each other, unless one is away.
class AccessKeeperTest : public ::testing::Test {
 protected:
  class Wire final : public replication::Peers {
   public:
    explicit Wire(AccessKeeperTest* test) : test_(test) {}
    Task<Result<Bytes>> Call(env::NodeId to, Method method, Bytes body, int64_t) override {
      EXPECT_EQ(method, Method::kAccess);
      if (test_->away_.contains(to)) {
        co_return Status::Unavailable("away");
      }
      auto answer = co_await test_->keepers_[to]->Handle(/*from=*/1, std::move(body));
      co_return answer;
    }

   private:
    AccessKeeperTest* const test_;
  };

  AccessKeeperTest() {
    for (const env::NodeId node : {1, 2, 3}) {
      Start(node);
    }
  }
  ~AccessKeeperTest() override {
    for (auto& [node, keeper] : keepers_) {
      scheduler_.Run(keeper->Close());
    }
  }

  void Start(env::NodeId node) {
    AccessOptions options;
    options.is_on = true;
    options.own = {Of(1, Role::kNode, 1), Of(2, Role::kNode, 2), Of(3, Role::kNode, 3),
                   Of(10, Role::kClient), Of(11, Role::kAdmin)};
    options.client_number = NumberOf;
    options.changed = [this, node](const std::vector<Grant>& allowed) {
      let_in_[node] = allowed.size();
    };
    options.warn = [this](const std::string& line) { warnings_.push_back(line); };
    AccessKeeper::Parts parts;
    parts.store = &stores_[node];
    parts.peers = &wire_;
    parts.clock = &clock_;
    parts.scheduler = &scheduler_;
    parts.others = [node] {
      std::vector<env::NodeId> others = {1, 2, 3};
      std::erase(others, node);
      return others;
    };
    auto keeper = AccessKeeper::Open(options, std::move(parts));
    ASSERT_TRUE(keeper.ok()) << keeper.status().ToString();
    keepers_[node] = std::move(*keeper);
    keepers_[node]->Start();
  }

  bool May(env::NodeId node, uint8_t key, Method method) {
    return keepers_[node]->Check(NumberOf(KeyStartingWith(key)) | 77, method).ok();
  }

  env::sim::SimScheduler scheduler_{7, true};
  env::sim::SimClock clock_{&scheduler_};
  std::map<env::NodeId, testing::MemoryLocalStore> stores_;
  std::map<env::NodeId, std::unique_ptr<AccessKeeper>> keepers_;
  std::map<env::NodeId, size_t> let_in_;
  std::set<env::NodeId> away_;
  std::vector<std::string> warnings_;
  Wire wire_{this};
};

TEST_F(AccessKeeperTest, WhatEachMayDo) {
  EXPECT_TRUE(May(1, 10, Method::kRead));
  EXPECT_TRUE(May(1, 10, Method::kSubmit));
  EXPECT_FALSE(May(1, 10, Method::kAdmin));
  EXPECT_TRUE(May(1, 11, Method::kAdmin));
  EXPECT_TRUE(May(1, 2, Method::kAdmin));  // a client with the key of a node
  for (const Method method : {Method::kApply, Method::kPromise, Method::kInstall, Method::kAccess,
                              Method::kLayout, Method::kMerge}) {
    EXPECT_FALSE(May(1, 11, method)) << static_cast<int>(method);
    EXPECT_TRUE(keepers_[1]->Check(2, method).ok());
  }
  EXPECT_FALSE(May(1, 12, Method::kRead));
}

TEST_F(AccessKeeperTest, RefusedRequestIsLoggedOnceWithItsKey) {
  EXPECT_TRUE(May(1, 10, Method::kRead));
  EXPECT_TRUE(warnings_.empty());
  EXPECT_FALSE(May(1, 10, Method::kAdmin));
  EXPECT_FALSE(May(1, 10, Method::kAdmin));
  ASSERT_EQ(warnings_.size(), 1u);
  EXPECT_NE(warnings_[0].find("key 0a" + std::string(62, '0')), std::string::npos) << warnings_[0];
}

TEST_F(AccessKeeperTest, ClientMayAskForReadRepair) {
  EXPECT_TRUE(May(1, 10, Method::kRepair));
  EXPECT_TRUE(warnings_.empty());
}

TEST_F(AccessKeeperTest, KvKeyReachesAllNodesAndCannotMount) {
  ASSERT_TRUE(scheduler_.Run(keepers_[1]->Add(Of(12, Role::kKv))).ok());
  EXPECT_TRUE(May(2, 12, Method::kMembers));
  EXPECT_FALSE(May(2, 12, Method::kRead));
  EXPECT_FALSE(May(2, 12, Method::kSubmit));
}

TEST_F(AccessKeeperTest, AKeyMayBeForReadingOnly) {
  Grant grant = Of(12, Role::kClient);
  grant.is_read_only = true;
  ASSERT_TRUE(scheduler_.Run(keepers_[1]->Add(grant)).ok());
  for (const Method method :
       {Method::kRead, Method::kReadChunk, Method::kMembers, Method::kWatch}) {
    EXPECT_TRUE(May(2, 12, method)) << static_cast<int>(method);
  }
  for (const Method method : {Method::kSubmit, Method::kPutChunk, Method::kDropChunk}) {
    EXPECT_EQ(keepers_[2]->Check(NumberOf(KeyStartingWith(12)), method).status().code(),
              Code::kReadOnly);
  }
  grant = Of(13, Role::kAdmin);
  grant.is_read_only = true;
  EXPECT_FALSE(scheduler_.Run(keepers_[1]->Add(grant)).ok());
}

TEST_F(AccessKeeperTest, AClientMayBeLimitedToARealm) {
  Grant grant = Of(12, Role::kClient);
  grant.realm = {.number = 7, .first_of_home = 1000};
  ASSERT_TRUE(scheduler_.Run(keepers_[1]->Add(grant)).ok());
  EXPECT_EQ(*keepers_[2]->Check(NumberOf(KeyStartingWith(12)), Method::kRead), grant.realm);
  EXPECT_TRUE(keepers_[2]->Check(NumberOf(KeyStartingWith(10)), Method::kRead)->is_everything());
  grant = Of(13, Role::kAdmin);  // who administrates could take the limit away
  grant.realm = {.number = 7, .first_of_home = 1000};
  EXPECT_FALSE(scheduler_.Run(keepers_[1]->Add(grant)).ok());
  grant = Of(13, Role::kClient);
  grant.realm.number = 7;
  EXPECT_FALSE(scheduler_.Run(keepers_[1]->Add(grant)).ok());
}

TEST_F(AccessKeeperTest, AChangeIsInForceEverywhereWhenItReturns) {
  const auto removed = scheduler_.Run(keepers_[1]->Remove(KeyStartingWith(10)));
  ASSERT_TRUE(removed.ok());
  EXPECT_TRUE(removed->empty());
  const auto added = scheduler_.Run(keepers_[2]->Add(Of(12, Role::kClient)));
  ASSERT_TRUE(added.ok());
  for (const env::NodeId node : {1, 2, 3}) {
    EXPECT_FALSE(May(node, 10, Method::kRead)) << node;
    EXPECT_TRUE(May(node, 12, Method::kRead)) << node;
    EXPECT_EQ(let_in_[node], 5u);
  }
  // Whoever starts anew knows it, whatever its file says.
  scheduler_.Run(keepers_[3]->Close());
  Start(3);
  EXPECT_FALSE(May(3, 10, Method::kRead));
  EXPECT_TRUE(May(3, 12, Method::kRead));
}

TEST_F(AccessKeeperTest, WhoWasAwayLearnsOfIt) {
  away_ = {3};
  const auto removed = scheduler_.Run(keepers_[1]->Remove(KeyStartingWith(10)));
  ASSERT_TRUE(removed.ok());
  EXPECT_EQ(*removed, (std::vector<env::NodeId>{3}));
  EXPECT_TRUE(May(3, 10, Method::kRead));
  away_.clear();
  scheduler_.RunFor(11'000'000);  // two comparisons
  EXPECT_FALSE(May(3, 10, Method::kRead));
}

TEST_F(AccessKeeperTest, WhatIsNotDurableIsNotInForce) {
  stores_[1].FailSync(Status::IoError("no disk"));
  EXPECT_FALSE(scheduler_.Run(keepers_[1]->Remove(KeyStartingWith(10))).ok());
  EXPECT_TRUE(May(1, 10, Method::kRead));
  EXPECT_EQ(let_in_[1], 5u);
}

TEST_F(AccessKeeperTest, GuestMayOnlyRedeemAndIsNotListed) {
  AccessOptions options;
  options.own = {Of(10, Role::kClient), Of(12, Role::kClient)};
  options.own[1].is_guest = true;
  options.client_number = NumberOf;
  const auto keeper = AccessKeeper::Open(
      options, {.store = &stores_[4], .clock = &clock_, .scheduler = &scheduler_});
  ASSERT_TRUE(keeper.ok());
  for (int number = 0; number < 256; ++number) {
    const auto method = static_cast<Method>(number);
    EXPECT_EQ((*keeper)->Check(NumberOf(KeyStartingWith(12)), method).ok(),
              method == Method::kRedeem)
        << number;
  }
  EXPECT_EQ((*keeper)->Allowed(), std::vector{options.own[0]});
}

TEST_F(AccessKeeperTest, RemovalOfANodeComesWithEachMessageUntilItsReceiverHasIt) {
  const auto send = [this](env::NodeId from, env::NodeId to, uint64_t receiver_life = 1) {
    pb::RpcHeader header;
    header.set_sender_life(1);
    header.set_receiver_life(receiver_life);
    keepers_[from]->OnSend(to, &header);
    EXPECT_TRUE(keepers_[to]->OnReceive(from, header));
    return !header.roster().empty();
  };
  EXPECT_FALSE(send(1, 2));
  away_ = {1, 2, 3};
  const auto silent = scheduler_.Run(keepers_[1]->Remove(KeyStartingWith(3), /*is_leaving=*/true));
  EXPECT_EQ(*silent, std::vector<env::NodeId>{2});
  EXPECT_TRUE(keepers_[2]->NodeNames().contains(3));

  EXPECT_TRUE(send(1, 2));
  EXPECT_FALSE(keepers_[2]->NodeNames().contains(3));
  EXPECT_EQ(let_in_[2], 4U);
  EXPECT_EQ(keepers_[2]->Leaving().size(), 1U);
  EXPECT_TRUE(send(1, 2));
  EXPECT_FALSE(send(2, 1));
  EXPECT_FALSE(send(1, 2));
  EXPECT_TRUE(send(1, 2, /*receiver_life=*/2)) << "it may have lost its disk";

  ASSERT_TRUE(scheduler_.Run(keepers_[2]->Add(Of(3, Role::kNode, 3))).ok());
  EXPECT_TRUE(send(1, 2, /*receiver_life=*/2));
  EXPECT_TRUE(keepers_[2]->NodeNames().contains(3)) << "an older removal does not count";
  EXPECT_TRUE(keepers_[2]->Leaving().empty());
}

}  // namespace
}  // namespace kvfs::node
