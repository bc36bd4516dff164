#include <gtest/gtest.h>

#include "kvcore/model/messages.h"
#include "kvcore/replication/coordinator/submit_progress.h"

namespace kvfs::replication {
namespace {

Bytes DecidedConflict() {
  pb::SubmitReply reply;
  reply.set_decided(true);
  reply.mutable_outcome()->set_conflict(true);
  return reply.SerializeAsString();
}

TEST(SubmitProgress, UndeliveredAttemptHasCertainlyNotHappened) {
  SubmitProgress progress(true, true);
  EXPECT_EQ(progress.Take(Status::Unavailable("down"), {}), Setback::kNoAnswer);
  EXPECT_EQ(progress.attempt(), 1U);
  EXPECT_EQ(progress.Finish().status.code(), Code::kUnavailable);
}

TEST(SubmitProgress, RefusalIsFinalOnlyOnceNoBranchCanHoldTheWrite) {
  SubmitProgress progress(true, true);
  EXPECT_EQ(progress.Take(Status(Code::kOutcomeUnknown, "lost"), {.is_degraded = true}),
            Setback::kNoAnswer);
  for (const bool has_merged_all : {false, true}) {
    EXPECT_EQ(progress.Take(DecidedConflict(), {}), Setback::kDeclined);
    EXPECT_TRUE(progress.needs_merge());
    progress.NoteMerge(has_merged_all);
  }
  EXPECT_EQ(progress.Take(DecidedConflict(), {}), std::nullopt);
  EXPECT_EQ(progress.Finish().status.code(), Code::kConflict);
}

TEST(SubmitProgress, RefusalOfAnIdempotentTransactionNeedsNoMerge) {
  SubmitProgress progress(true, true, /*is_idempotent=*/true);
  EXPECT_EQ(progress.Take(Status(Code::kOutcomeUnknown, "lost"), {.is_degraded = true}),
            Setback::kNoAnswer);
  EXPECT_EQ(progress.Take(DecidedConflict(), {}), std::nullopt);
  EXPECT_EQ(progress.Finish().status.code(), Code::kConflict);
}

}  // namespace
}  // namespace kvfs::replication
