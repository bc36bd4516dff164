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

OwnWrites::Gap GapAfter(const OwnWrites& writes, uint64_t seq) {
  const auto gap = writes.After("pk", OwnState(seq));
  EXPECT_TRUE(gap.has_value());
  return gap.value_or(OwnWrites::Gap());
}

TEST(OwnWrites, ReplayIsOrderedAndHasNoGap) {
  OwnWrites writes(8, 25'000);
  for (const uint64_t seq : {2U, 6U, 4U}) {
    writes.Add(OwnWrite(seq));
  }
  EXPECT_FALSE(writes.After("pk", OwnState(1)).has_value());
  const auto replay = GapAfter(writes, 2).writes;
  ASSERT_EQ(replay.size(), 2U);
  EXPECT_EQ(replay[0].state().seq(), 4U);
  EXPECT_EQ(GapAfter(writes, 4).writes.size(), 2U) << "with the write that led there";
}

TEST(OwnWrites, GapNamesEachOperationOfLaterMergesOnce) {
  OwnWrites writes(8, 25'000);
  writes.Add(OwnWrite(2));
  writes.AddMerge("pk", OwnState(3), {{9, 1}});
  writes.AddMerge("pk", OwnState(5), {{9, 2}});
  writes.AddMerge("pk", OwnState(6), {{9, 2}});
  writes.AddMerge("other", OwnState(7), {{9, 3}});
  EXPECT_TRUE(writes.AreLacking("pk", OwnState(5)));
  EXPECT_EQ(GapAfter(writes, 2).merged, (std::vector<OpId>{{9, 1}, {9, 2}}));
  EXPECT_TRUE(GapAfter(writes, 2).writes.empty());
  EXPECT_EQ(GapAfter(writes, 3).merged, (std::vector<OpId>{{9, 2}}));
  EXPECT_EQ(GapAfter(writes, 1).end, OwnState(6));
}

TEST(OwnWrites, ForgottenMergeLeavesItsState) {
  OwnWrites writes(8, 25'000);
  writes.AddMerge("pk", OwnState(3), {{9, 1}});
  for (uint64_t seq = 2; seq < 2000; ++seq) {
    writes.AddMerge("other", OwnState(seq), {{9, seq}});
  }
  EXPECT_TRUE(writes.AreLacking("pk", OwnState(2)));
  EXPECT_FALSE(writes.After("pk", OwnState(2)).has_value());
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
