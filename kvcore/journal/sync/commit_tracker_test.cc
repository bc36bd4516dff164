#include "kvcore/journal/sync/commit_tracker.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "kvcore/model/keys.h"

namespace kvfs::journal {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

// One commit, which "d" decides, with intents in "x" and "y".
class CommitTrackerTest : public ::testing::Test {
 protected:
  std::set<Bytes> Prepare(const Bytes& pk) {
    replication::pb::ApplyRequest step;
    step.set_pk(pk);
    step.add_entries()->set_ck(client::IntentCk(intent_.op));
    return tracker_.OnTransaction(step, {intent_});
  }
  std::set<Bytes> Commit(const Bytes& pk) {
    replication::pb::ApplyRequest step = LastStep(pk);
    step.add_entries()->set_ck("item");
    return tracker_.OnTransaction(step, {});
  }
  std::set<Bytes> Abort(const Bytes& pk) { return tracker_.OnTransaction(LastStep(pk), {}); }

  replication::pb::ApplyRequest LastStep(const Bytes& pk) const {
    replication::pb::ApplyRequest step;
    step.set_pk(pk);
    replication::pb::Entry* const entry = step.add_entries();
    entry->set_erase(pk != intent_.deciding_pk);
    entry->set_ck(entry->erase() ? client::IntentCk(intent_.op)
                                 : replication::OutcomeCk(intent_.op));
    return step;
  }

  client::Intent intent_{.deciding_pk = "d", .op = {7, 1}, .other_pks = {"x", "y"}};
  CommitTracker tracker_;
};

TEST_F(CommitTrackerTest, NothingLagsIfTheStepsArriveInOrder) {
  EXPECT_THAT(Prepare("x"), IsEmpty());
  EXPECT_THAT(Prepare("y"), IsEmpty());
  for (const char* pk : {"d", "x", "y"}) {
    EXPECT_THAT(Commit(pk), IsEmpty());
  }
}

TEST_F(CommitTrackerTest, AppliedIntentRevealsAMissedDecision) {
  Prepare("x");
  Prepare("y");
  EXPECT_THAT(Commit("x"), ElementsAre("d"));
}

TEST_F(CommitTrackerTest, DecisionRevealsAMissedIntent) {
  Prepare("x");
  EXPECT_THAT(Commit("d"), ElementsAre("y"));
}

TEST_F(CommitTrackerTest, LateStepsReportNoKeyAgain) {
  Prepare("x");
  EXPECT_THAT(Commit("x"), ElementsAre("d", "y"));
  EXPECT_THAT(Prepare("y"), IsEmpty());
  EXPECT_THAT(Commit("y"), IsEmpty());
}

TEST_F(CommitTrackerTest, NothingLagsAfterAnAbort) {
  Prepare("x");
  EXPECT_THAT(Abort("d"), IsEmpty());
  EXPECT_THAT(Abort("x"), IsEmpty());
  EXPECT_THAT(tracker_.OnTransfer("x", {}), IsEmpty());
}

TEST_F(CommitTrackerTest, TransfersBringAndEndIntents) {
  EXPECT_THAT(tracker_.OnTransfer("x", {intent_}), IsEmpty());
  EXPECT_THAT(tracker_.OnTransfer("unrelated", {}), IsEmpty());
  EXPECT_THAT(tracker_.OnTransfer("x", {}), ElementsAre("d", "y"));
}

TEST_F(CommitTrackerTest, TransferMayHaveBroughtAllStepsOrNone) {
  Prepare("x");
  EXPECT_THAT(tracker_.OnTransfer("y", {}), ElementsAre("d"));
  EXPECT_THAT(Commit("x"), ElementsAre("d", "y"));
}

TEST_F(CommitTrackerTest, ForgetsTheOldestCommit) {
  for (; intent_.op.sequence <= CommitTracker::kMaxCommits + 1; ++intent_.op.sequence) {
    Prepare("x");
  }
  intent_.op.sequence = 1;
  EXPECT_THAT(Commit("x"), IsEmpty());
  intent_.op.sequence = 2;
  EXPECT_THAT(Commit("x"), ElementsAre("d", "y"));
}

}  // namespace
}  // namespace kvfs::journal
