#include <gtest/gtest.h>

#include "kvcore/client/session/own_writes.h"

namespace kvfs::client {
namespace {

replication::PkState OwnState(uint64_t seq) { return {{1, 1}, seq}; }

OwnWrites::Decided OwnWrite(uint64_t seq) {
  OwnWrites::Decided write;
  write.txn.pk = "pk";
  write.txn.writes.emplace_back().value = Bytes(10'000, 'v');
  write.state = OwnState(seq);
  return write;
}

TEST(OwnWrites, ReplayIsOrderedAndHasNoGap) {
  OwnWrites writes(8, 25'000);
  for (const uint64_t seq : {2U, 6U, 4U}) {
    writes.Add(OwnWrite(seq));
  }
  EXPECT_TRUE(writes.After("pk", OwnState(1)).empty());
  const auto replay = writes.After("pk", OwnState(2));
  ASSERT_EQ(replay.size(), 2U);
  EXPECT_EQ(replay[0].state().seq(), 4U);
  EXPECT_EQ(writes.After("pk", OwnState(4)).size(), 2U) << "with the write that led there";
}

TEST(OwnWrites, ReplayCountsForOneReplicaUntilTheNextWrite) {
  OwnWrites writes(8, 25'000);
  writes.Add(OwnWrite(4));
  writes.NoteReplay("pk", {.replica = 7, .from = OwnState(2), .to = OwnState(4)});
  EXPECT_FALSE(writes.AreLacking("pk", OwnState(2), 7));
  EXPECT_TRUE(writes.AreLacking("pk", OwnState(1), 7));
  EXPECT_TRUE(writes.AreLacking("pk", OwnState(2), 8));
  writes.Add(OwnWrite(5));
  EXPECT_TRUE(writes.AreLacking("pk", OwnState(2), 7));
}

}  // namespace
}  // namespace kvfs::client
