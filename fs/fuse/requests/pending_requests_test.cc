// From raw requests to decisions. tests/cluster/test_signals.py tests the same with a kernel.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/fuse.h>

#include "fs/fuse/requests/pending_requests.h"
#include "tests/support/units.h"

namespace kvfs::fs {
namespace {

constexpr Ino kFile = 5;

template <typename T>
Bytes Raw(const T& value) {
  return Bytes(reinterpret_cast<const char*>(&value), sizeof(value));
}

// The thread's id equals `unique` unless given.
Bytes RawRequest(uint64_t unique, uint32_t opcode, Ino ino, const Bytes& body = {},
                 uint32_t tid = 0) {
  fuse_in_header header{};
  header.unique = unique;
  header.opcode = opcode;
  header.nodeid = ino;
  header.pid = tid != 0 ? tid : static_cast<uint32_t>(unique);
  return Raw(header) + body;
}

TEST(RequestSummaryTest, RenameNamesBothEntries) {
  fuse_rename2_in rename{};
  rename.newdir = 9;
  const auto summary = Summarize(RawRequest(2, FUSE_RENAME2, 7, Raw(rename) + Bytes("a\0bc\0", 5)));
  ASSERT_TRUE(summary.has_value());
  EXPECT_EQ(summary->kind, RequestKind::kChange);
  EXPECT_EQ(summary->names, (std::vector<std::pair<Ino, Bytes>>{{7, "a"}, {9, "bc"}}));
  EXPECT_TRUE(summary->Touches(7) && summary->Touches(9));
}

TEST(RequestSummaryTest, OpenIsAChangeOnlyWithTruncation) {
  fuse_open_in open{};
  EXPECT_EQ(Summarize(RawRequest(2, FUSE_OPEN, kFile, Raw(open)))->kind, RequestKind::kQuery);
  open.flags = O_TRUNC;
  EXPECT_EQ(Summarize(RawRequest(2, FUSE_OPEN, kFile, Raw(open)))->kind, RequestKind::kChange);
}

TEST(RequestSummaryTest, SkipsShortAndUnansweredRequests) {
  EXPECT_FALSE(Summarize("short").has_value());
  EXPECT_FALSE(Summarize(RawRequest(2, FUSE_FORGET, kFile)).has_value());
  EXPECT_EQ(InterruptedRequest(RawRequest(3, FUSE_INTERRUPT, 0, Raw(uint64_t{2}))), 2u);
}

class PendingRequestsTest : public ::testing::Test {
 protected:
  bool Admit(uint64_t unique, uint32_t opcode, Ino ino = kFile, uint32_t tid = 0) {
    const Bytes raw = RawRequest(unique, opcode, ino, {}, tid);
    return pending_.Admit(*Summarize(raw), raw, unique, 0);
  }
  // The errno of the early reply, or 0.
  int Signal(uint64_t unique, CallerState caller, int64_t now = kSecond) {
    pending_.Interrupt(unique, 0);
    const auto abandoned = pending_.Judge(unique, caller, now);
    return abandoned ? abandoned->error : 0;
  }
  uint64_t NextRunnable() {
    const auto raw = pending_.TakeRunnable();
    return raw ? Summarize(*raw)->unique : 0;
  }

  PendingRequests pending_;
};

TEST_F(PendingRequestsTest, OnlyRepeatableRequestsGetEintr) {
  Admit(2, FUSE_LOOKUP, 1);
  Admit(4, FUSE_MKDIR, 2);
  Admit(6, FUSE_FLUSH, 3);
  EXPECT_EQ(Signal(2, CallerState::kAskedToEnd), EINTR);
  EXPECT_EQ(Signal(4, CallerState::kAskedToEnd), ETIMEDOUT);
  EXPECT_EQ(Signal(6, CallerState::kAskedToEnd), ETIMEDOUT);
}

TEST_F(PendingRequestsTest, ChangeSurvivesHarmlessUnknownAndRecentSignals) {
  Admit(2, FUSE_MKDIR);
  EXPECT_EQ(Signal(2, CallerState::kUndisturbed, 100 * kSecond), 0);
  EXPECT_EQ(Signal(2, CallerState::kUnknown, 100 * kSecond), 0);
  EXPECT_EQ(Signal(2, CallerState::kAskedToEnd, kSecond / 4), 0);
  EXPECT_EQ(pending_.TakeDueChecks(kSecond).size(), 1u);
  EXPECT_EQ(pending_.TakeDueChecks(2 * kSecond).size(), 1u) << "a kill sends no second interrupt";
  EXPECT_FALSE(pending_.Finish(2).has_value());
}

TEST_F(PendingRequestsTest, InterruptMayOvertakeItsRequest) {
  pending_.Interrupt(2, 0);
  Admit(2, FUSE_MKDIR);
  Admit(4, FUSE_MKDIR);
  const auto due = pending_.TakeDueChecks(kSecond);
  ASSERT_EQ(due.size(), 1u);
  EXPECT_EQ(due[0].unique, 2u);
}

TEST_F(PendingRequestsTest, AbandonedChangeHoldsRequestsForItsInode) {
  Admit(2, FUSE_SETATTR);
  ASSERT_NE(Signal(2, CallerState::kDying), 0);
  EXPECT_FALSE(Admit(4, FUSE_WRITE));
  EXPECT_FALSE(Admit(6, FUSE_GETATTR));
  EXPECT_TRUE(Admit(8, FUSE_WRITE, kFile + 1));
  EXPECT_EQ(NextRunnable(), 0u);
  EXPECT_TRUE(pending_.Finish(2).has_value());
  EXPECT_EQ(NextRunnable(), 4u);
  EXPECT_EQ(NextRunnable(), 6u);
}

TEST_F(PendingRequestsTest, HeldRequestIsDroppedButHeldFlushRunsBeforeRelease) {
  Admit(2, FUSE_SETATTR);
  ASSERT_NE(Signal(2, CallerState::kDying), 0);
  Admit(4, FUSE_WRITE);
  Admit(6, FUSE_FLUSH);
  EXPECT_EQ(Signal(4, CallerState::kDying), EINTR);
  EXPECT_EQ(Signal(6, CallerState::kDying), ETIMEDOUT);
  Admit(8, FUSE_RELEASE);
  pending_.Finish(2);
  EXPECT_EQ(NextRunnable(), 6u);
  EXPECT_EQ(NextRunnable(), 0u);
  EXPECT_TRUE(pending_.Finish(6).has_value());
  EXPECT_EQ(NextRunnable(), 8u);
}

TEST_F(PendingRequestsTest, AbandonedLockHoldsLocksButNoReads) {
  Admit(2, FUSE_SETLK);
  ASSERT_EQ(Signal(2, CallerState::kDying), EINTR);
  EXPECT_FALSE(pending_.Claim(2));
  EXPECT_FALSE(Admit(4, FUSE_SETLKW));
  EXPECT_TRUE(Admit(6, FUSE_READ));
}

TEST_F(PendingRequestsTest, ClaimedRequestIsNotAbandoned) {
  Admit(2, FUSE_SETLK);
  EXPECT_TRUE(pending_.Claim(2));
  EXPECT_EQ(Signal(2, CallerState::kDying), 0);
}

TEST_F(PendingRequestsTest, FreedThreadDoesNotBlockAgainInClose) {
  Admit(2, FUSE_FSYNC);
  ASSERT_NE(Signal(2, CallerState::kAskedToEnd), 0);
  Admit(4, FUSE_FLUSH, kFile, 2);
  Admit(6, FUSE_FLUSH);
  EXPECT_TRUE(pending_.Judge(4, CallerState::kUndisturbed, kSecond).has_value());
  EXPECT_FALSE(pending_.Judge(6, CallerState::kUndisturbed, kSecond).has_value());
}

TEST_F(PendingRequestsTest, ThreadStaysFreedForAMomentAfterItsRequestFinishes) {
  Admit(2, FUSE_WRITE);
  Admit(4, FUSE_WRITE, kFile + 1);
  ASSERT_NE(Signal(2, CallerState::kAskedToEnd), 0);
  ASSERT_NE(Signal(4, CallerState::kAskedToEnd), 0);
  pending_.Finish(2);
  pending_.Finish(4);
  Admit(6, FUSE_FLUSH, kFile, 2);
  Admit(8, FUSE_FLUSH, kFile + 1, 4);
  EXPECT_TRUE(pending_.Judge(6, CallerState::kUndisturbed, 2 * kSecond).has_value());
  EXPECT_FALSE(pending_.Judge(8, CallerState::kUndisturbed, 10 * kSecond).has_value());
}

}  // namespace
}  // namespace kvfs::fs
