#include "kvcore/replication/quorum/failure_detector.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "kvcore/model/ping.h"
#include "tests/support/step_env.h"
#include "tests/support/units.h"

namespace kvfs::replication {
namespace {

constexpr env::NodeId kRemote = 2;
constexpr int64_t kNever = 1000 * kSecond;

// A peer that answers pings and other requests after the given delays.
class DelayedPeer final : public Peers {
 public:
  explicit DelayedPeer(testing::StepEnv* env) : env_(env) {}

  Task<Result<Bytes>> Call(env::NodeId, Method method, Bytes body,
                           int64_t timeout_micros) override {
    const bool is_ping = IsPing(method, body);
    pings += is_ping ? 1 : 0;
    const int64_t delay = is_ping ? ping_micros : work_micros;
    const int64_t end = env_->MonotonicMicros() + std::min(delay, timeout_micros);
    const int give_ups = give_ups_;
    while (env_->MonotonicMicros() < end && give_ups_ == give_ups) {
      co_await env::SleepFor(env_, 10'000);
    }
    if (delay > timeout_micros || give_ups_ != give_ups) {
      co_return Status(Code::kOutcomeUnknown, "no answer");
    }
    if (is_ping) {
      last_ping_micros = delay;
      co_return Status::InvalidArgument("refused");
    }
    co_return Bytes("answer");
  }
  void GiveUp(env::NodeId) override { ++give_ups_; }

  int64_t ping_micros = 0;
  int64_t work_micros = 0;
  int pings = 0;
  int64_t last_ping_micros = 0;  // of the ping that was answered last

 private:
  testing::StepEnv* const env_;
  int give_ups_ = 0;
};

class FailureDetectorTest : public ::testing::Test {
 protected:
  ~FailureDetectorTest() override { env_.Await(Close()); }

  Task<bool> Close() {
    co_await detector_.Close();
    co_return true;
  }
  Code Call(int64_t timeout_micros = 30 * kSecond) {
    const int64_t began = env_.MonotonicMicros();
    const auto answer = env_.Await(detector_.Call(kRemote, Method::kRead, "?", timeout_micros));
    took_ = env_.MonotonicMicros() - began;
    return answer.status().code();
  }
  void SetDelay(int64_t micros) { peer_.ping_micros = peer_.work_micros = micros; }
  bool IsUnreachable() { return detector_.HealthOf(kRemote).is_unreachable; }

  testing::StepEnv env_;
  DelayedPeer peer_{&env_};
  FailureDetector detector_{{}, &peer_, &env_, &env_};
  int64_t took_ = 0;
};

TEST_F(FailureDetectorTest, PingThatWaitedOutAnOutageIsNotTheLastMeasurement) {
  SetDelay(2 * kSecond);
  EXPECT_EQ(Call(), Code::kOutcomeUnknown);
  SetDelay(10'000);
  env_.Advance(5 * kSecond);
  EXPECT_EQ(peer_.last_ping_micros, 10'000);
}

TEST_F(FailureDetectorTest, PeerThatAnswersPromptlyIsNotPinged) {
  for (int i = 0; i < 100; ++i) {
    EXPECT_EQ(Call(), Code::kOk);
    env_.Advance(kSecond / 10);
  }
  EXPECT_EQ(peer_.pings, 0);
  EXPECT_TRUE(detector_.HasAnsweredLately(kRemote));
  env_.Advance(kSecond);
  EXPECT_FALSE(detector_.HasAnsweredLately(kRemote));
}

TEST_F(FailureDetectorTest, SilenceEndsThePendingCallAndFailsLaterOnesAtOnce) {
  SetDelay(kNever);
  EXPECT_EQ(Call(), Code::kOutcomeUnknown);
  EXPECT_GE(took_, kSecond);
  EXPECT_LT(took_, kSecond * 3 / 2);
  EXPECT_EQ(Call(), Code::kUnavailable);
  EXPECT_EQ(took_, 0);
}

TEST_F(FailureDetectorTest, ShortTimeOutStartsTheWatchButIsNoVerdict) {
  SetDelay(kNever);
  EXPECT_EQ(Call(kSecond / 10), Code::kOutcomeUnknown);
  env_.Advance(kSecond / 2);
  EXPECT_FALSE(IsUnreachable());
  env_.Advance(kSecond);
  EXPECT_TRUE(IsUnreachable());
}

TEST_F(FailureDetectorTest, AnsweredPingMakesThePeerReachableAgain) {
  SetDelay(kNever);
  EXPECT_EQ(Call(), Code::kOutcomeUnknown);
  SetDelay(0);
  env_.Advance(kSecond / 2);
  EXPECT_EQ(Call(), Code::kOk);
}

TEST_F(FailureDetectorTest, LongWorkGetsItsTimeWhilePingsAreAnswered) {
  peer_.work_micros = 20 * kSecond;
  EXPECT_EQ(Call(), Code::kOk);
  EXPECT_EQ(Call(10 * kSecond), Code::kOutcomeUnknown);
  EXPECT_GE(took_, 10 * kSecond);
  EXPECT_FALSE(IsUnreachable());
  EXPECT_EQ(detector_.HealthOf(kRemote).failed_calls, 1);
}

TEST_F(FailureDetectorTest, CallersPingDoesNotClearFailedCalls) {
  peer_.work_micros = 20 * kSecond;
  EXPECT_EQ(Call(10 * kSecond), Code::kOutcomeUnknown);
  EXPECT_TRUE(env_.Await(Ping(&detector_, kRemote, kSecond)).ok());
  EXPECT_EQ(detector_.HealthOf(kRemote).failed_calls, 1);
  EXPECT_EQ(Call(), Code::kOk);
  EXPECT_EQ(detector_.HealthOf(kRemote).failed_calls, 0);
}

TEST_F(FailureDetectorTest, RoundTripLongerThanThePingIntervalIsNotSilence) {
  peer_.ping_micros = 600'000;
  peer_.work_micros = 10 * kSecond;
  EXPECT_EQ(Call(), Code::kOk);
}

TEST_F(FailureDetectorTest, PeerThatNobodyCallsIsForgotten) {
  SetDelay(kNever);
  EXPECT_EQ(Call(), Code::kOutcomeUnknown);
  env_.Advance(120 * kSecond);
  EXPECT_FALSE(IsUnreachable());
  const int pings = peer_.pings;
  env_.Advance(120 * kSecond);
  EXPECT_EQ(peer_.pings, pings);
}

TEST_F(FailureDetectorTest, CloseDoesNotWaitForPendingPings) {
  SetDelay(kNever);
  EXPECT_EQ(Call(), Code::kOutcomeUnknown);
  const int64_t began = env_.MonotonicMicros();
  env_.Await(Close());
  EXPECT_LT(env_.MonotonicMicros() - began, kSecond / 10);
}

}  // namespace
}  // namespace kvfs::replication
