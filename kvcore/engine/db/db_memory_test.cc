// The memory a store holds stays within what its options say, whatever is written and read: one
// memtable that fills, two that wait for their flush, and the block cache.
#include <gtest/gtest.h>

#include <algorithm>

#include "kvcore/engine/db/db_test_support.h"

namespace kvfs::engine::testing {
namespace {

TEST(DbMemoryTest, StaysWithinItsBudget) {
  Machine machine(1);
  Options options;
  options.reserve_bytes = 0;
  options.memtable_bytes = 4u << 20;
  options.block_cache_bytes = 2u << 20;
  options.table_bytes = 1u << 20;
  // A memtable may exceed its bound by the block of memory it last took; the rest is accounts of
  // blobs and the like.
  const uint64_t budget =
      3 * (options.memtable_bytes + (2u << 20)) + options.block_cache_bytes + (64u << 10);
  auto opened = Db::Open(options, machine.env(), kDirectory);
  ASSERT_TRUE(opened.ok());
  const auto db = std::move(*opened);
  uint64_t most = 0;
  for (int i = 0; i < 3'000; ++i) {
    WriteBatch batch;
    for (int n = 0; n < 20; ++n) {
      batch.Put("key" + std::to_string(machine.Below(100'000)), RandomValue(&machine, 600));
    }
    ASSERT_TRUE(machine.scheduler->Run(db->Admit(batch.ByteSize())).ok());
    ASSERT_TRUE(db->Write(batch).ok());
    (void)db->Get("key" + std::to_string(machine.Below(100'000)));
    most = std::max(most, db->GetStats().memory_bytes);
  }
  EXPECT_LE(most, budget);
  EXPECT_GT(most, options.memtable_bytes);
}

}  // namespace
}  // namespace kvfs::engine::testing
