// Requests and replies over the simulated network.
#include "kvcore/node/rpc/rpc.h"

#include <gtest/gtest.h>

#include <vector>

#include "kvcore/env/request_scope.h"
#include "kvcore/env/sim/sim_world.h"
#include "kvcore/env/task_set.h"
#include "kvcore/model/ping.h"
#include "tests/support/units.h"

namespace kvfs::node {
namespace {

using replication::Method;

class RpcTest : public ::testing::Test {
 protected:
  RpcTest() : world_({.seed = 3, .machines = 2}) {}
  ~RpcTest() override {
    Close(&one_);
    Close(&two_);
  }

  void StartOne(uint64_t life = 1) {
    one_ = std::make_unique<Rpc>(world_.machine(0).env(), 1, life);
    one_->Start(Echo(&served_by_one_));
  }
  void StartTwo(uint64_t life = 1) {
    two_ = std::make_unique<Rpc>(world_.machine(1).env(), 2, life);
    two_->Start(Echo(&served_by_two_));
  }
  void Close(std::unique_ptr<Rpc>* rpc) {
    if (*rpc != nullptr) {
      Task<void> closed = (*rpc)->Close();
      ASSERT_TRUE(world_.scheduler().RunUntil([&] { return closed.IsDone(); }));
      closed.TakeValue();
      rpc->reset();
    }
  }
  Result<Bytes> Call(env::NodeId to, Bytes body) {
    return world_.Run(one_->Call(to, Method::kRead, std::move(body), kSecond));
  }

  static Rpc::Handler Echo(int* served) {
    return [served](env::NodeId from, Method, Bytes body) -> Task<Result<Bytes>> {
      ++*served;
      if (body == "fail") {
        co_return Status::NoSpace("full");
      }
      if (body == "wait") {
        co_return Status(Code::kBusy, "at the limit", Reason::kThrottled);
      }
      co_return std::to_string(from) + ":" + body;
    };
  }

  env::sim::SimWorld world_;
  std::unique_ptr<Rpc> one_, two_;
  int served_by_one_ = 0;
  int served_by_two_ = 0;
};

TEST_F(RpcTest, AnswersAndErrorsComeBack) {
  StartOne();
  StartTwo();
  EXPECT_EQ(Call(2, "hello").value(), "1:hello");
  const auto failed = Call(2, "fail");
  EXPECT_EQ(failed.status().code(), Code::kNoSpace);
  EXPECT_EQ(failed.status().message(), "full");
  EXPECT_EQ(served_by_two_, 2);
  EXPECT_EQ(Call(1, "self").value(), "1:self");
  EXPECT_EQ(Call(9, "nobody").status().code(), Code::kUnavailable);
}

TEST_F(RpcTest, ErrorKeepsItsReason) {
  StartOne();
  StartTwo();
  EXPECT_EQ(Call(2, "wait").status().reason(), Reason::kThrottled);
  EXPECT_EQ(Call(2, "fail").status().reason(), Reason::kNone);
}

TEST_F(RpcTest, TimeOutAllowsForTheRoundTripOfTheLastPing) {
  StartOne();
  StartTwo();
  ASSERT_TRUE(Call(2, "hello").ok());
  const auto call = [&] { return world_.Run(one_->Call(2, Method::kRead, "", kSecond / 4)); };
  const auto ping = [&] { return world_.Run(replication::Ping(one_.get(), 2, kSecond)); };
  const env::sim::LinkOptions slow{.min_delay_micros = kSecond / 4,
                                   .max_delay_micros = kSecond / 4};
  world_.bus().SetDefaultLink(slow);
  EXPECT_EQ(call().status().code(), Code::kOutcomeUnknown);
  ASSERT_TRUE(ping().ok());
  EXPECT_TRUE(call().ok());
  world_.bus().SetDefaultLink({});
  ASSERT_TRUE(ping().ok());
  world_.bus().SetDefaultLink(slow);
  EXPECT_EQ(call().status().code(), Code::kOutcomeUnknown);
}

TEST_F(RpcTest, SilenceIsAnUnknownOutcome) {
  StartOne();
  StartTwo();
  world_.bus().Cut(2, 1);
  EXPECT_EQ(Call(2, "hello").status().code(), Code::kOutcomeUnknown);
}

TEST_F(RpcTest, WhatTheNetworkRepeatsIsServedOnce) {
  StartOne();
  StartTwo();
  world_.bus().SetDefaultLink({.max_delay_micros = 50'000, .duplication = 1});
  for (int i = 0; i < 100; ++i) {
    EXPECT_TRUE(Call(2, "hello").ok());
  }
  world_.RunFor(kSecond);
  EXPECT_EQ(served_by_two_, 100);
}

TEST_F(RpcTest, ARequestForAnEarlierLifeIsNotServedAndTheNextOneIs) {
  StartOne();
  StartTwo(1);
  EXPECT_TRUE(Call(2, "hello").ok());
  Close(&two_);
  StartTwo(2);
  EXPECT_EQ(Call(2, "again").status().code(), Code::kOutcomeUnknown);
  EXPECT_LT(world_.scheduler().NowMicros(), kSecond);  // at once, not after the time-out
  EXPECT_EQ(Call(2, "once more").value(), "1:once more");
  EXPECT_EQ(served_by_two_, 2);
}

// (The simulator found one that nobody ever heard again.)
TEST_F(RpcTest, ANodeWithANewStoreIsHeardThoughItsClockIsBehind) {
  StartOne(1000);
  StartTwo();
  EXPECT_TRUE(Call(2, "hello").ok());
  EXPECT_TRUE(world_.Run(two_->Call(1, Method::kRead, "hello", kSecond)).ok());
  Close(&one_);
  StartOne(5);
  EXPECT_EQ(Call(2, "again").value(), "1:again");
  EXPECT_EQ(Call(2, "once more").value(), "1:once more");
  EXPECT_EQ(served_by_two_, 3);
  (void)world_.Run(two_->Call(1, Method::kRead, "for its earlier life", kSecond)).ok();
  EXPECT_EQ(world_.Run(two_->Call(1, Method::kRead, "again", kSecond)).value(), "2:again");
}

// The same where it has only been asked so far.
TEST_F(RpcTest, ANodeWithANewStoreIsAskedThoughItsClockIsBehind) {
  StartOne();
  StartTwo(1000);
  EXPECT_TRUE(Call(2, "hello").ok());
  Close(&two_);
  StartTwo(5);
  EXPECT_FALSE(Call(2, "for its earlier life").ok());
  EXPECT_EQ(Call(2, "again").value(), "1:again");
}

// The first life serves it, the reply is lost, and a copy of the request reaches the next life.
TEST_F(RpcTest, WhatOneLifeServedTheNextDoesNotServeAgain) {
  StartOne();
  StartTwo(1);
  EXPECT_TRUE(Call(2, "hello").ok());
  const uint64_t number = 3;  // the first call took two: its peer's life was not known
  world_.bus().Cut(2, 1);
  Task<Result<Bytes>> call = one_->Call(2, Method::kRead, "once", kSecond);
  world_.RunFor(kSecond / 10);
  ASSERT_EQ(served_by_two_, 2);
  Close(&two_);
  StartTwo(2);
  world_.bus().Mend(2, 1);
  pb::RpcHeader copy;
  copy.set_number(number);
  copy.set_sender_life(1);
  copy.set_receiver_life(1);
  copy.set_method(static_cast<uint32_t>(Method::kRead));
  env::Message message{.from = 1, .to = 2, .header = copy.SerializeAsString()};
  message.data.emplace_back("once");
  ASSERT_TRUE(world_.bus().Send(std::move(message)).ok());
  world_.RunFor(kSecond / 10);
  ASSERT_TRUE(call.IsDone());  // of this very call: the number is right
  EXPECT_EQ(call.TakeValue().status().code(), Code::kOutcomeUnknown);
  EXPECT_EQ(served_by_two_, 2);
}

TEST_F(RpcTest, NoAnswerIsWaitedForFromALifeThatIsKnownToBeOver) {
  StartOne();
  StartTwo(1);
  EXPECT_TRUE(Call(2, "hello").ok());
  world_.bus().Cut(2, 1);
  Task<Result<Bytes>> call = one_->Call(2, Method::kRead, "long", 600 * kSecond);
  world_.RunFor(kSecond);
  Close(&two_);
  StartTwo(2);
  world_.bus().Mend(2, 1);
  EXPECT_FALSE(Call(2, "finds it out").ok());
  EXPECT_EQ(world_.Run(std::move(call)).status().code(), Code::kOutcomeUnknown);
  EXPECT_LT(world_.scheduler().NowMicros(), 2 * kSecond);
}

TEST_F(RpcTest, ADelayedRequestDoesNotReachTheNextLife) {
  StartOne();
  StartTwo(1);
  EXPECT_TRUE(Call(2, "hello").ok());
  world_.bus().SetLink(1, 2, {.min_delay_micros = kSecond / 2, .max_delay_micros = kSecond / 2});
  world_.bus().Cut(2, 1);
  Task<Result<Bytes>> call = one_->Call(2, Method::kRead, "late", kSecond / 4);
  Close(&two_);
  StartTwo(2);
  world_.RunFor(2 * kSecond);
  ASSERT_TRUE(call.IsDone());
  EXPECT_EQ(call.TakeValue().status().code(), Code::kOutcomeUnknown);
  EXPECT_EQ(served_by_two_, 1);
}

TEST_F(RpcTest, LargeRequestOfARestartedSenderIsServedWholeOrNotAtAll) {
  const Bytes large(100'000, 'x');
  StartOne(1000);
  StartTwo();
  EXPECT_EQ(Call(2, large).value(), "1:" + large);
  Close(&one_);
  StartOne(5);
  EXPECT_EQ(Call(2, large).status().code(), Code::kUnavailable);
  EXPECT_EQ(served_by_two_, 1);
  EXPECT_EQ(Call(2, large).value(), "1:" + large);
}

TEST_F(RpcTest, ClosingAnswersWhoWaits) {
  StartOne();
  StartTwo();
  world_.bus().Cut(1, 2);
  Task<Result<Bytes>> call = one_->Call(2, Method::kRead, "hello", 1000 * kSecond);
  Close(&one_);
  world_.RunUntilIdle();
  ASSERT_TRUE(call.IsDone());
  EXPECT_EQ(call.TakeValue().status().code(), Code::kOutcomeUnknown);
}

// Node 2 waits a little, then asks node 1, which is asked by itself.
TEST_F(RpcTest, WhatIsDoneForARequestCarriesItsNumberEverywhere) {
  std::vector<uint64_t> seen;
  const auto note = [&seen] { seen.push_back(env::RequestScope::Current()); };
  one_ = std::make_unique<Rpc>(world_.machine(0).env(), 1, 1);
  two_ = std::make_unique<Rpc>(world_.machine(1).env(), 2, 1);
  one_->Start([&](env::NodeId from, Method method, Bytes body) -> Task<Result<Bytes>> {
    note();
    if (from == 1) {
      co_return body;
    }
    co_return co_await one_->Call(1, method, std::move(body), kSecond);
  });
  two_->Start([&](env::NodeId, Method method, Bytes body) -> Task<Result<Bytes>> {
    note();
    co_await env::SleepFor(world_.machine(1).env().scheduler, 1000);
    note();
    co_return co_await two_->Call(1, method, std::move(body), kSecond);
  });
  const auto call = [&](uint64_t request) {
    const env::RequestScope scope(request);
    return one_->Call(2, Method::kRead, "hello", kSecond);
  };
  EXPECT_EQ(world_.Run(call(7)).value(), "hello");
  EXPECT_EQ(seen, (std::vector<uint64_t>{7, 7, 7, 7}));
  // What is for nobody's request gets a number that holds as far.
  seen.clear();
  EXPECT_TRUE(world_.Run(call(0)).ok());
  EXPECT_TRUE(world_.Run(call(0)).ok());
  ASSERT_EQ(seen.size(), 8u);
  EXPECT_NE(seen[0], 0u);
  EXPECT_EQ(std::vector<uint64_t>(4, seen[0]),
            std::vector<uint64_t>(seen.begin(), seen.begin() + 4));
  EXPECT_EQ(std::vector<uint64_t>(4, seen[4]), std::vector<uint64_t>(seen.begin() + 4, seen.end()));
  EXPECT_NE(seen[0], seen[4]);
}

TEST_F(RpcTest, RequestsByAnotherLayoutAreRefused) {
  StartOne();
  StartTwo();
  one_->SetLayout({{.number = 1, .hash = 7}, false});
  EXPECT_TRUE(Call(2, "hello").ok());  // the other has none to compare with
  two_->SetLayout({{.number = 1, .hash = 8}, false});
  const auto refused = Call(2, "hello");
  EXPECT_EQ(refused.status().code(), Code::kInvalidArgument);
  EXPECT_NE(refused.status().message().find("different members"), std::string::npos);
  EXPECT_EQ(served_by_two_, 1);
  // What is asked to find out.
  EXPECT_TRUE(world_.Run(one_->Call(2, Method::kMembers, "hello", kSecond)).ok());
  two_->SetLayout({{.number = 2, .hash = 9}, false});
  EXPECT_EQ(Call(2, "hello").status().code(), Code::kBusy);
  one_->SetLayout({{.number = 2, .hash = 9}, true});
  EXPECT_EQ(Call(2, "hello").status().code(), Code::kBusy);  // in a transition, the other after it
  one_->SetLayout({{.number = 2, .hash = 9}, false});
  EXPECT_TRUE(Call(2, "hello").ok());
}

}  // namespace
}  // namespace kvfs::node
