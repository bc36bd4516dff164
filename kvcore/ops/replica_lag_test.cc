#include "kvcore/ops/replica_lag.h"

#include <gtest/gtest.h>

namespace kvfs::ops {
namespace {

replication::PkState StateAtSeq(uint64_t seq) {
  replication::PkState state;
  state.seq = seq;
  return state;
}

ListedEntry EntryWithSeqs(const std::map<env::NodeId, uint64_t>& seqs) {
  ListedEntry entry;
  for (const auto& [node, seq] : seqs) {
    entry.states[node] = StateAtSeq(seq);
  }
  return entry;
}

ReplicaGroup ThreeAnswering() { return {.answering = {1, 2, 3}, .total = 3, .refilling = {}}; }

TEST(ReplicaLagRules, BusyKeyIsNotBehindOnceItHasTheAwaitedState) {
  const ListedEntry entry = EntryWithSeqs({{1, 9}, {2, 9}, {3, 7}});
  EXPECT_TRUE(FindBehind(entry, StateAtSeq(7), ThreeAnswering()).empty());
  EXPECT_EQ(FindBehind(entry, StateAtSeq(8), ThreeAnswering()), std::vector<env::NodeId>{3});
}

TEST(ReplicaLagRules, ReferenceOfAMinorityIsNotMissing) {
  const ListedEntry stale = EntryWithSeqs({{1, 1}});
  const ListedEntry acknowledged = EntryWithSeqs({{1, 1}, {2, 1}});
  EXPECT_FALSE(LacksReference(stale, 3, ThreeAnswering()));
  EXPECT_TRUE(LacksReference(acknowledged, 3, ThreeAnswering()));
}

TEST(ReplicaLagRules, UnreachableOrRefilledReplicaMayHaveHadTheReference) {
  const ListedEntry entry = EntryWithSeqs({{1, 1}});
  ReplicaGroup group = ThreeAnswering();
  group.refilling = {2};
  EXPECT_TRUE(LacksReference(entry, 2, group));
  EXPECT_TRUE(LacksReference(entry, 3, group));
  group = {.answering = {1, 3}, .total = 3, .refilling = {}};
  EXPECT_TRUE(LacksReference(entry, 3, group));
}

}  // namespace
}  // namespace kvfs::ops
