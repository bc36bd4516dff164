#include "kvcore/chunks/repair/refill_meter.h"

#include <gtest/gtest.h>

#include "tests/support/units.h"

namespace kvfs::antientropy {
namespace {

TEST(RefillMeter, TakesTheUnseenPartitionsForAsLarge) {
  RefillMeter meter;
  meter.BeginRound(4);
  meter.NoteMissing(100, {0, 1}, 0);
  EXPECT_EQ(meter.Get(0).missing_chunks, 200U);
  EXPECT_EQ(meter.Get(0).seconds_left, std::nullopt);
  meter.NoteFetched(100);
  EXPECT_EQ(meter.Get(10 * kSecond).seconds_left, 10U);
  meter.NoteMissing(30, {1, 2, 3}, 10 * kSecond);
  EXPECT_EQ(meter.Get(10 * kSecond).missing_chunks, 30U);
  meter.NoteFetched(30);
  EXPECT_EQ(meter.Get(13 * kSecond).missing_chunks, 0U);
  EXPECT_EQ(meter.Get(13 * kSecond).seconds_left, std::nullopt);
}

TEST(RefillMeter, GivesNoTimeAfterARoundWithoutProgress) {
  RefillMeter meter;
  meter.BeginRound(1);
  meter.NoteMissing(5, {0}, 0);
  meter.NoteFetched(4);
  meter.BeginRound(1);
  EXPECT_EQ(meter.Get(4 * kSecond).seconds_left, 1U);
  meter.BeginRound(1);
  EXPECT_EQ(meter.Get(4 * kSecond).seconds_left, std::nullopt);
}

TEST(RefillMeter, ChunksThatWereDroppedMeanwhileGoWithTheNextRound) {
  RefillMeter meter;
  meter.BeginRound(1);
  meter.NoteMissing(5, {0}, 0);
  meter.BeginRound(1);
  EXPECT_EQ(meter.Get(kSecond).missing_chunks, 5U);
  meter.NoteMissing(0, {0}, kSecond);
  EXPECT_EQ(meter.Get(kSecond).missing_chunks, 0U);
}

}  // namespace
}  // namespace kvfs::antientropy
