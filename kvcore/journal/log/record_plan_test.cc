#include "kvcore/journal/log/record_plan.h"

#include <gtest/gtest.h>

#include "kvcore/journal/log/entry_check.h"
#include "kvcore/model/messages.h"
#include "tests/support/memory_local_store.h"

namespace kvfs::journal {
namespace {

// Returns the records that a drop of record 5 of actor 1 waits for.
Counts AwaitedByDrop(const Counts& deps, const Frontier& applied, const Frontier& floor) {
  pb::Record record;
  record.set_actor(1);
  record.set_counter(5);
  replication::ToProto(deps, record.mutable_deps());
  *record.add_drops() = ToReference({.id = {1}, .ref = {.home = 1, .ino = 2}});
  testing::MemoryLocalStore store;
  std::vector<replication::StoreWrite> writes;
  EXPECT_TRUE(PlanDrops(record, applied, floor, {}, &store, &writes).ok());
  return RecordsOf(*ParseDrop(writes.at(0).value));
}

TEST(PlanDrops, DropWaitsForConcurrentRecordsThatWereAppliedBeforeIt) {
  EXPECT_EQ(AwaitedByDrop({{7, 29}}, {{1, 4}, {7, 30}, {8, 51}}, {}),
            (Counts{{1, 5}, {7, 30}, {8, 51}}));
}

TEST(PlanDrops, DropListsNeitherDependenciesNorSettledRecords) {
  EXPECT_EQ(AwaitedByDrop({{7, 30}}, {{1, 4}, {7, 30}, {8, 51}}, {{8, 51}}), (Counts{{1, 5}}));
}

}  // namespace
}  // namespace kvfs::journal
