#include "fs/locks/own_entry.h"

#include <gtest/gtest.h>

namespace kvfs::fs {
namespace {

constexpr EntryOwner kThisMount{.session = 7, .node = 1};

LockRecord RecordHeldBy(uint64_t session, uint64_t node) {
  LockRecord record;
  record.sessions[session] = {.renewals = 3, .lease_millis = 15'000, .node = node};
  record.locks.Set({.owner = {.session = session}});
  return record;
}

TEST(OwnEntry, MustListTheLocksThatAreHeld) {
  const LockRecord record = RecordHeldBy(7, 1);
  EXPECT_FALSE(HasOutdatedEntry(record, kThisMount, record.locks, /*keeps=*/false));
  EXPECT_TRUE(HasOutdatedEntry(record, kThisMount, {}, /*keeps=*/false));
}

TEST(OwnEntry, OfAKeeperIsOutdatedOnceTheKeepingEnds) {
  LockRecord record = RecordHeldBy(7, 1);
  record.sessions[7].keeps = true;
  EXPECT_FALSE(HasOutdatedEntry(record, kThisMount, {}, /*keeps=*/true));
  EXPECT_TRUE(HasOutdatedEntry(record, kThisMount, record.locks, /*keeps=*/false));
}

TEST(OwnEntry, IncludesEarlierMountsOfTheNode) {
  LockRecord record = RecordHeldBy(6, 1);
  EXPECT_TRUE(HasEntryOf(record, kThisMount));
  EXPECT_TRUE(HasOutdatedEntry(record, kThisMount, {}, /*keeps=*/false));
  AdoptEndedSessions(kThisMount, &record);
  EXPECT_TRUE(record.locks.empty());
  ASSERT_EQ(record.sessions.size(), 1U);
  EXPECT_TRUE(record.sessions.at(7).keeps);
  EXPECT_TRUE(DecodeLocks(EncodeLocks(record)).ok());
}

TEST(OwnEntry, LeavesOtherMountsAlone) {
  EXPECT_FALSE(HasEntryOf(RecordHeldBy(6, 2), kThisMount));
  EXPECT_FALSE(HasEntryOf(RecordHeldBy(6, 0), {.session = 7, .node = 0})) << "two quorum mounts";
}

}  // namespace
}  // namespace kvfs::fs
