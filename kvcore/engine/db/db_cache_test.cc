// What a lookup reads where the block cache is much smaller than the data.
#include <gtest/gtest.h>

#include "kvcore/engine/db/db_test_support.h"

namespace kvfs::engine::testing {
namespace {

TEST(DbCacheTest, ASmallOneHoldsFiltersAndIndexes) {
  constexpr int kKeys = 60'000;
  constexpr int kLookups = 2'000;
  Machine machine(1);
  Options options;
  options.reserve_bytes = 0;
  options.block_cache_bytes = 1u << 20;
  const auto key = [](uint64_t number) { return "key" + std::to_string(number); };
  auto opened = Db::Open(options, machine.env(), kDirectory);
  ASSERT_TRUE(opened.ok());
  const auto db = std::move(*opened);
  for (int i = 0; i < kKeys;) {
    WriteBatch batch;
    for (const int end = i + 1'000; i < end; ++i) {
      batch.Put(key(static_cast<uint64_t>(i)), RandomValue(&machine, 100));
    }
    ASSERT_TRUE(db->Write(batch).ok());
  }
  ASSERT_TRUE(machine.scheduler->Run(db->CompactAll()).ok());

  const uint64_t before = db->GetStats().cache_misses;
  for (int i = 0; i < kLookups; ++i) {
    ASSERT_TRUE(db->Get(key(machine.Below(kKeys))).ok());
  }
  // The data block, most times.
  EXPECT_LT(db->GetStats().cache_misses - before, kLookups * 11 / 10);
}

TEST(DbCacheTest, BloomFiltersCountTheReadsThatTheyAvoid) {
  Machine machine(1);
  Options options;
  options.reserve_bytes = 0;
  auto opened = Db::Open(options, machine.env(), kDirectory);
  ASSERT_TRUE(opened.ok());
  const auto db = std::move(*opened);
  WriteBatch batch;
  batch.Put("a", "1");
  batch.Put("z", "1");
  ASSERT_TRUE(db->Write(batch).ok());
  ASSERT_TRUE(machine.scheduler->Run(db->CompactAll()).ok());

  const Stats before = db->GetStats();
  ASSERT_TRUE(db->Get("a").ok());
  ASSERT_EQ(db->Get("m").status().code(), Code::kNotFound);
  EXPECT_EQ(db->GetStats().bloom_checks - before.bloom_checks, 2U);
  EXPECT_EQ(db->GetStats().bloom_avoided_reads - before.bloom_avoided_reads, 1U);
}

}  // namespace
}  // namespace kvfs::engine::testing
