#include "kvcore/ops/kv_context.h"

#include <gtest/gtest.h>

namespace kvfs::ops {
namespace {

TEST(KvContextTest, NamesVersionsOfOneItemOnly) {
  const replication::ItemKey key("cart", "alice");
  const std::vector<versioning::Dot> dots = {{7, 1}, {UINT64_MAX, 300}};
  const std::string context = EncodeKvContext(key, dots);
  const auto decoded = DecodeKvContext(key, context);
  ASSERT_TRUE(decoded.ok());
  EXPECT_TRUE(*decoded == dots);
  EXPECT_FALSE(DecodeKvContext(replication::ItemKey("cart", "bob"), context).ok());
  for (const std::string& bad : {context + "0", context + "-", std::string(), std::string("x-y")}) {
    EXPECT_EQ(DecodeKvContext(key, bad).status().code(), Code::kInvalidArgument) << bad;
  }
  EXPECT_TRUE(DecodeKvContext(key, "none")->empty());
}

TEST(KvContextTest, PastCoversNoSibling) {
  const versioning::VersionedValue value{.siblings = {{.dot = {7, 5}}, {.dot = {7, 6}}},
                                         .context = {{3, 9}, {7, 6}}};
  const versioning::Context past = {{3, 9}, {7, 4}};
  EXPECT_TRUE(PastOfSiblings(value) == past);
}

TEST(KvContextTest, SiblingsAreBounded) {
  versioning::VersionedValue value;
  for (uint64_t counter = 1; counter <= kMaxKvSiblings; ++counter) {
    value.siblings.push_back({.dot = {7, counter}});
  }
  KvChange change;
  change.key = replication::ItemKey("cart", "alice");
  change.value = "more";
  change.replaces.emplace();
  EXPECT_EQ(PlanKvChange(change, value).status().code(), Code::kInvalidArgument);
  change.replaces = DotsOf(value.siblings);
  EXPECT_TRUE(PlanKvChange(change, value).ok());
}

}  // namespace
}  // namespace kvfs::ops
