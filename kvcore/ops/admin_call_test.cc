// A client asks a node that takes its time, over a simulated network that fails.
#include "kvcore/ops/admin_call.h"

#include <gtest/gtest.h>

#include "kvcore/node/sim_nodes_test_support.h"
#include "tests/support/units.h"

namespace kvfs::ops {
namespace {

constexpr env::NodeId kNode = 1;
constexpr env::NodeId kClient = uint64_t{1} << 63;

class AdminCallTest : public ::testing::Test {
 protected:
  AdminCallTest() {
    cluster_.node(0)->SetAdmin([this](const Bytes&) { return Serve(); });
    client_.Start({});
    question_.mutable_hints();
    work_.mutable_compact();
  }
  ~AdminCallTest() override {
    cluster_.Run(client_.Close());
    cluster_.world().RunFor(takes_micros_);
  }

  Task<Bytes> Serve() {
    ++carried_out_;
    const env::Completion<bool> done(&scheduler_);
    After(takes_micros_, [done] { done.Set(true); });
    (void)co_await done.Get();
    co_return "done";
  }
  void After(int64_t micros, env::Scheduler::Work work) {
    scheduler_.PostAfter(micros, env::Priority::kForeground, std::move(work));
  }
  // What the node sends between these two moments is lost.
  void LoseAnswers(int64_t from_micros, int64_t to_micros) {
    After(from_micros, [this] { cluster_.world().bus().Cut(kNode, kClient); });
    After(to_micros, [this] { cluster_.world().bus().MendAll(); });
  }
  Code Call(const AdminRequest& request) {
    const int64_t began = scheduler_.NowMicros();
    const auto answer =
        cluster_.Run(CallAdmin(&client_, cluster_.world().machine(2).env(), kNode, request));
    took_micros_ = scheduler_.NowMicros() - began;
    return answer.status().code();
  }

  // One request of a client at a time: pings must not wait behind what they are about.
  node::test::SimNodes cluster_{
      5, 1, true, false, 0, 1, [](auto* options) { options->clients.requests = 1; }};
  env::sim::SimScheduler& scheduler_ = cluster_.world().scheduler();
  node::Rpc client_{cluster_.world().machine(2).env(), kClient, 1};
  AdminRequest question_;
  AdminRequest work_;
  int64_t takes_micros_ = 0;
  int64_t took_micros_ = 0;
  int carried_out_ = 0;
};

TEST_F(AdminCallTest, AnAnswerIsTakenAsItComes) {
  takes_micros_ = kSecond / 10;
  EXPECT_EQ(Call(question_), Code::kOk);
  EXPECT_LT(took_micros_, kSecond / 5);
}

TEST_F(AdminCallTest, ANodeThatIsThereMayTakeMinutes) {
  takes_micros_ = 300 * kSecond;
  EXPECT_EQ(Call(work_), Code::kOk);
  EXPECT_EQ(carried_out_, 1);
}

TEST_F(AdminCallTest, ANodeThatPassesWorkOnMayTakeAsLongAsTheWork) {
  takes_micros_ = 300 * kSecond;
  AdminRequest relayed;
  relayed.mutable_relay()->set_request(work_.SerializeAsString());
  EXPECT_EQ(Call(relayed), Code::kOk);
  EXPECT_EQ(carried_out_, 1);
}

TEST_F(AdminCallTest, NothingIsAskedOfANodeThatIsNotHeard) {
  LoseAnswers(0, 1000 * kSecond);
  EXPECT_EQ(Call(work_), Code::kOutcomeUnknown);
  EXPECT_LT(took_micros_, 8 * kSecond);
  EXPECT_EQ(carried_out_, 0);
}

TEST_F(AdminCallTest, ANetworkThatIsJustComingBackLosesNothing) {
  LoseAnswers(0, 2 * kSecond);
  EXPECT_EQ(Call(work_), Code::kOk);
  EXPECT_EQ(carried_out_, 1);
}

TEST_F(AdminCallTest, ANodeThatFallsSilentIsNotWaitedForNorAskedToDoItAgain) {
  takes_micros_ = 25 * kSecond;
  LoseAnswers(20 * kSecond, 30 * kSecond);
  EXPECT_EQ(Call(work_), Code::kOutcomeUnknown);
  EXPECT_LT(took_micros_, 30 * kSecond);
  EXPECT_EQ(carried_out_, 1);
}

TEST_F(AdminCallTest, ANodeThatFallsSilentOverAQuestionIsTriedOnceMore) {
  takes_micros_ = kSecond / 2;
  LoseAnswers(kSecond / 4, 1000 * kSecond);
  EXPECT_EQ(Call(question_), Code::kOutcomeUnknown);
  EXPECT_EQ(took_micros_ / kSecond, 16);  // 9 s of silence, then 7 s of pings
  EXPECT_EQ(carried_out_, 1);
}

TEST_F(AdminCallTest, AQuestionWhoseAnswerAloneIsLostIsAskedAgain) {
  takes_micros_ = kSecond / 2;
  LoseAnswers(kSecond / 4, kSecond * 3 / 4);
  EXPECT_EQ(Call(question_), Code::kOk);
  EXPECT_LT(took_micros_, 12 * kSecond);
  EXPECT_EQ(carried_out_, 2);
}

}  // namespace
}  // namespace kvfs::ops
