#include "kvcore/node/rpc/client_gate.h"

#include <gtest/gtest.h>

#include <optional>

#include "kvcore/env/sim/sim_clock.h"
#include "kvcore/env/sim/sim_scheduler.h"

namespace kvfs::node {
namespace {

constexpr env::NodeId kGreedy = 1;
constexpr env::NodeId kModest = 2;

class ClientGateTest : public ::testing::Test {
 protected:
  void Open(const ClientLimits& limits) { gate_.emplace(limits, &clock_, &scheduler_); }
  Task<Status> Enter(env::NodeId client, uint64_t bytes = 100) {
    return gate_->Enter(client, bytes);
  }

  env::sim::SimScheduler scheduler_{1, /*shuffle=*/false};
  env::sim::SimClock clock_{&scheduler_};
  std::optional<ClientGate> gate_;
};

TEST_F(ClientGateTest, WhoAsksForMuchWaitsForHimselfAlone) {
  Open({.requests = 2});
  ASSERT_TRUE(scheduler_.Run(Enter(kGreedy)).ok());
  ASSERT_TRUE(scheduler_.Run(Enter(kGreedy)).ok());
  Task<Status> third = Enter(kGreedy);
  Task<Status> fourth = Enter(kGreedy);
  scheduler_.RunFor(1'000'000);
  EXPECT_FALSE(third.IsDone());
  EXPECT_TRUE(Enter(kModest).IsDone());

  gate_->Leave(kGreedy, 100, 0);
  scheduler_.RunUntilIdle();
  ASSERT_TRUE(third.IsDone());
  EXPECT_TRUE(third.TakeValue().ok());
  EXPECT_FALSE(fourth.IsDone()) << "in order, one for one";
  gate_->Leave(kGreedy, 100, 0);
  EXPECT_TRUE(scheduler_.Run(std::move(fourth)).ok());
  EXPECT_EQ(gate_->held_back(), 2u);
}

TEST_F(ClientGateTest, BytesAreBoundedAndWhatIsLargerGoesAlone) {
  Open({.bytes = 1000});
  ASSERT_TRUE(scheduler_.Run(Enter(kGreedy, 5000)).ok());
  Task<Status> small = Enter(kGreedy, 1);
  scheduler_.RunUntilIdle();
  EXPECT_FALSE(small.IsDone());
  gate_->Leave(kGreedy, 5000, 0);
  EXPECT_TRUE(scheduler_.Run(std::move(small)).ok());
}

TEST_F(ClientGateTest, ARateIsKeptOverTime) {
  constexpr uint64_t kRate = 1u << 20;
  constexpr uint64_t kSize = 64u << 10;
  Open({.bytes_per_second = kRate});
  constexpr int kRequests = 160;  // ten seconds' worth
  for (int i = 0; i < kRequests; ++i) {
    ASSERT_TRUE(scheduler_.Run(Enter(kGreedy, kSize / 2)).ok());
    gate_->Leave(kGreedy, kSize / 2, kSize / 2);
  }
  EXPECT_GT(clock_.MonotonicMicros(), 8'000'000);
  EXPECT_LT(clock_.MonotonicMicros(), 11'000'000);
}

TEST_F(ClientGateTest, WhoWaitsTooLongOrWithTooManyIsRefused) {
  Open({.requests = 1, .waiting = 1, .patience_micros = 1'000'000});
  ASSERT_TRUE(scheduler_.Run(Enter(kGreedy)).ok());
  Task<Status> waits = Enter(kGreedy);
  EXPECT_EQ(scheduler_.Run(Enter(kGreedy)).code(), Code::kUnavailable) << "one waits already";
  scheduler_.RunFor(2'000'000);
  gate_->Leave(kGreedy, 100, 0);
  EXPECT_EQ(scheduler_.Run(std::move(waits)).code(), Code::kUnavailable);
  EXPECT_TRUE(scheduler_.Run(Enter(kGreedy)).ok()) << "its place was given on";
}

TEST_F(ClientGateTest, ClosingLetsNobodyWait) {
  Open({.requests = 1});
  ASSERT_TRUE(scheduler_.Run(Enter(kGreedy)).ok());
  Task<Status> waits = Enter(kGreedy);
  gate_->Close();
  EXPECT_EQ(scheduler_.Run(std::move(waits)).code(), Code::kUnavailable);
  EXPECT_EQ(scheduler_.Run(Enter(kModest)).code(), Code::kUnavailable);
  gate_->Leave(kGreedy, 100, 0);
}

}  // namespace
}  // namespace kvfs::node
