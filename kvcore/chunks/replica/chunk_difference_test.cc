#include <gtest/gtest.h>

#include "kvcore/chunks/replica/chunk_difference.h"

namespace kvfs::replication {
namespace {

TEST(ChunkDifference, RebuildsAGrownChunkAndRefusesWrongLengths) {
  const Bytes base(20'000, 'a');
  const Bytes data = "b" + base.substr(1) + Bytes(10'000, '\0') + "end";
  pb::ChunkDifference difference =
      MakeDifference(data, {.changed_blocks = 0x81}).value_or(pb::ChunkDifference());
  EXPECT_EQ(ApplyDifference(base, difference), data);
  for (const uint32_t size : {30'002U, 30'004U, UINT32_MAX}) {
    difference.set_size(size);
    EXPECT_EQ(ApplyDifference(base, difference), std::nullopt);
  }
  EXPECT_FALSE(MakeDifference(data, {.changed_blocks = 0x1f}).has_value());
}

}  // namespace
}  // namespace kvfs::replication
