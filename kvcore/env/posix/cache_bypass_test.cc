#include "kvcore/env/posix/cache_bypass.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <random>

#include "kvcore/env/posix/direct_reader.h"

namespace kvfs::env::posix {
namespace {

constexpr size_t kRecordBytes = 64u << 10;
constexpr uint64_t kRecords = 1000;

// A file of records, over a cache that forgets the one used longest ago.
class CacheBypassTest : public ::testing::Test {
 protected:
  // Whether it went past the cache.
  bool Read(uint64_t record, size_t size = kRecordBytes) {
    if (bypass_.Applies(record * kRecordBytes, size)) {
      EXPECT_FALSE(IsCached(record));
      return true;
    }
    std::erase(cache_, record);
    cache_.push_front(record);
    cache_.resize(std::min(cache_.size(), capacity_));
    return false;
  }
  // How many of a thousand did.
  int ReadAtRandom(size_t size = kRecordBytes) {
    int bypassed = 0;
    for (int i = 0; i < 1000; ++i) {
      bypassed += Read(random_() % kRecords, size) ? 1 : 0;
    }
    return bypassed;
  }
  bool IsCached(uint64_t record) const { return std::ranges::count(cache_, record) > 0; }
  std::optional<uint64_t> Probe(uint64_t offset, size_t size) const {
    const size_t records = size == 0 ? cache_.size() : size_t{IsCached(offset / kRecordBytes)};
    return tells_ ? std::optional(records * kRecordBytes) : std::nullopt;
  }

  size_t capacity_ = kRecords / 10;
  bool tells_ = true;
  std::deque<uint64_t> cache_;
  std::mt19937 random_{1};
  CacheBypass bypass_{std::bind_front(&CacheBypassTest::Probe, this)};
};

TEST_F(CacheBypassTest, MissesGoPastAFullCacheUntilItHasRoom) {
  EXPECT_GT(ReadAtRandom(), 600);
  capacity_ = kRecords;
  ReadAtRandom();
  EXPECT_EQ(ReadAtRandom(), 0);
}

TEST_F(CacheBypassTest, WithRoomAllIsCachedThoughIdlePagesAreTakenBack) {
  capacity_ = kRecords;
  for (int round = 0; round < 20; ++round) {
    EXPECT_EQ(ReadAtRandom(), 0);
    cache_.resize(std::min<size_t>(cache_.size(), 920));
  }
}

TEST_F(CacheBypassTest, SmallAndHugeReadsAndThoseInOrderGoThroughIt) {
  ReadAtRandom();
  EXPECT_EQ(ReadAtRandom(4096), 0);
  EXPECT_EQ(ReadAtRandom(DirectReader::kMaxBytes + 1), 0);
  Read(0);
  for (uint64_t record = 1; record < kRecords; ++record) {
    EXPECT_FALSE(Read(record));
  }
}

TEST_F(CacheBypassTest, WhatIsReadOftenComesIntoIt) {
  ReadAtRandom();
  for (uint64_t i = 0; i < 200; ++i) {
    Read(i % 4 * 100);
  }
  EXPECT_TRUE(IsCached(0) && IsCached(100) && IsCached(200) && IsCached(300));
}

TEST_F(CacheBypassTest, NothingChangesWhereTheKernelDoesNotTell) {
  tells_ = false;
  EXPECT_EQ(ReadAtRandom(), 0);
}

}  // namespace
}  // namespace kvfs::env::posix
