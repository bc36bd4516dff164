#include "kvcore/client/session/op_tracker.h"

#include <gtest/gtest.h>

namespace kvfs::client {
namespace {

TEST(OpTracker, WatermarkStopsAtOldestOpenOperation) {
  OpTracker ops(7);
  EXPECT_EQ(ops.Watermark(), 1u);
  const replication::OpId first = ops.Begin();
  const replication::OpId second = ops.Begin();
  EXPECT_EQ(second.session, 7u);
  ops.Finish(second.sequence);
  EXPECT_EQ(ops.Watermark(), first.sequence);
  ops.Finish(first.sequence);
  EXPECT_EQ(ops.Watermark(), second.sequence + 1);
  EXPECT_EQ(ops.Begin().sequence, second.sequence + 1);
}

}  // namespace
}  // namespace kvfs::client
