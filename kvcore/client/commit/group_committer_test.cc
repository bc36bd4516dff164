#include "kvcore/client/commit/group_committer.h"

#include <gtest/gtest.h>

#include <vector>

#include "kvcore/env/sim/sim_clock.h"
#include "kvcore/env/sim/sim_scheduler.h"
#include "kvcore/env/task_set.h"

namespace kvfs::client {
namespace {

class GroupCommitterTest : public ::testing::Test {
 protected:
  // Records the written keys, with a star for a sync. The key "x" fails a precondition.
  Task<CommitResult> Send(Txn txn, bool sync, env::Deadline) {
    Bytes keys;
    for (const Write& write : txn.writes) {
      keys += write.ck;
    }
    sent_.push_back(keys + (sync ? "*" : ""));
    co_await env::SleepFor(&scheduler_, latency_micros_);
    CommitResult result;
    result.status = keys.contains('x') ? Status::Conflict("x") : status_;
    co_return result;
  }
  void Start(const Bytes& ck, bool sync = false, const Bytes& required = "other") {
    Txn txn;
    txn.pk = "pk";
    txn.asserts.push_back({Assert::Kind::kPresent, required, {}});
    txn.writes.push_back({Write::Kind::kPut, ck, "value"});
    running_.push_back(committer_.Submit(std::move(txn), sync, {&clock_, 0}));
  }
  std::vector<Code> Finish() {
    std::vector<Code> codes;
    for (Task<CommitResult>& task : running_) {
      codes.push_back(scheduler_.Run(std::move(task)).status.code());
    }
    return codes;
  }

  env::sim::SimScheduler scheduler_{1, false};
  env::sim::SimClock clock_{&scheduler_};
  int64_t latency_micros_ = 500;
  Status status_;
  std::vector<Bytes> sent_;
  GroupCommitter committer_{&scheduler_, std::bind_front(&GroupCommitterTest::Send, this)};
  std::vector<Task<CommitResult>> running_;
};

TEST_F(GroupCommitterTest, WaitingTransactionsShareOneMessageAndOneSync) {
  Start("a");
  Start("b");
  Start("c", true);
  Start("d");
  EXPECT_EQ(Finish(), std::vector(4, Code::kOk));
  EXPECT_EQ(sent_, (std::vector<Bytes>{"a", "bcd*"}));
  EXPECT_EQ(scheduler_.NowMicros(), 2 * latency_micros_);
}

TEST_F(GroupCommitterTest, TransactionOnAnItemOfTheGroupStaysOutside) {
  Start("a");
  Start("b");
  Start("b");
  Start("c", false, "b");
  Finish();
  EXPECT_EQ(sent_, (std::vector<Bytes>{"a", "b", "c", "b"}));
}

TEST_F(GroupCommitterTest, FailedPreconditionFailsOnlyItsOwnTransaction) {
  for (const char* ck : {"a", "b", "x", "c"}) {
    Start(ck);
  }
  EXPECT_EQ(Finish(), (std::vector{Code::kOk, Code::kOk, Code::kConflict, Code::kOk}));
}

TEST_F(GroupCommitterTest, GroupWithAnUnknownOutcomeIsNotRepeated) {
  status_ = Status(Code::kOutcomeUnknown, "no answer");
  for (const char* ck : {"a", "b", "c"}) {
    Start(ck);
  }
  EXPECT_EQ(Finish(), std::vector(3, Code::kOutcomeUnknown));
  EXPECT_EQ(sent_, (std::vector<Bytes>{"a", "bc"}));
}

TEST_F(GroupCommitterTest, SlowLinkCostsNoSecondRoundTrip) {
  latency_micros_ = 100'000;
  Start("a");
  Start("b");
  Finish();
  EXPECT_EQ(scheduler_.NowMicros(), latency_micros_ + GroupCommitter::kGatherMicros);
}

}  // namespace
}  // namespace kvfs::client
