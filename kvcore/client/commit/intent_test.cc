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

TEST(Intent, FormatOfOtherKeysIsStable) {
  const Bytes stored = "\x0a\x02pk\x12\x08\x0a\x04\x08\x01\x10\x02\x10\x01\x22\x01y\x22\x01z";
  EXPECT_EQ(Prepare({.pk = "x"}, "pk", {1, 2}, {}, {"x", "y", "z"}).writes[0].value, stored);
  EXPECT_EQ(DecodeIntent(stored)->other_pks, (std::set<Bytes>{"y", "z"}));
  const Bytes reserved_key = "\x22\x01W";
  EXPECT_EQ(DecodeIntent(stored + reserved_key)->other_pks, (std::set<Bytes>{"y", "z"}));
}

}  // namespace
}  // namespace kvfs::client
