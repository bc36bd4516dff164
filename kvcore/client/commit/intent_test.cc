#include <gtest/gtest.h>

#include "kvcore/client/commit/intent.h"

namespace kvfs::client {
namespace {

TEST(Intent, FormatIsStable) {
  const Bytes prepared = "\x0a\x02pk\x12\x08\x0a\x04\x08\x01\x10\x02\x10\x01";
  const Bytes renewed = prepared + "\x1a\x02\x03\x05";
  EXPECT_EQ(EncodeIntent({"pk", {1, 2}, {}, {3, 5}}), renewed);
  EXPECT_EQ(DecodeIntent(renewed)->deciding_nodes, (std::set<env::NodeId>{3, 5}));
  EXPECT_TRUE(DecodeIntent(prepared)->deciding_nodes.empty());
}

}  // namespace
}  // namespace kvfs::client
