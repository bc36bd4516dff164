#include "kvcore/journal/log/record_plan.h"

#include <gtest/gtest.h>

#include "kvcore/journal/log/entry_check.h"
#include "tests/support/memory_local_store.h"

namespace kvfs::journal {
namespace {

TEST(QueueDrop, WaitsForEachActorThatHasDroppedTheReference) {
  testing::MemoryLocalStore store;
  const auto queue = [&store](uint64_t actor, uint64_t counter) {
    pb::PendingDrop drop;
    *drop.mutable_reference() = ToReference({.id = {1}, .ref = {.home = 1, .ino = 2}});
    drop.set_actor(actor);
    drop.set_counter(counter);
    std::vector<replication::StoreWrite> writes;
    EXPECT_TRUE(QueueDrop(drop, &store, &writes).ok());
    EXPECT_TRUE(store.Apply(writes, {}).ok());
    return RecordsOf(*ParseDrop(writes.at(0).value));
  };
  EXPECT_EQ(queue(7, 30), (Counts{{7, 30}}));
  EXPECT_EQ(queue(8, 51), (Counts{{7, 30}, {8, 51}}));
  EXPECT_EQ(queue(7, 31), (Counts{{7, 31}, {8, 51}}));
  EXPECT_EQ(queue(7, 29), (Counts{{7, 31}, {8, 51}}));
}

}  // namespace
}  // namespace kvfs::journal
