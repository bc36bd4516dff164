#include "kvcore/client/commit/intent_page.h"

#include <gtest/gtest.h>

#include "kvcore/versioning/merge.h"

namespace kvfs::client {
namespace {

// A branch shows this if it has erased an intent that the trunk has under another dot.
TEST(IntentPage, IntentWithAConcurrentTombstoneIsRead) {
  const Intent intent{"pk", {1, 2}, {}, {3, 5}};
  versioning::Sibling live;
  live.dot = {1, 1};
  live.value = EncodeIntent(intent);
  versioning::Sibling erased;
  erased.dot = {2, 1};
  erased.tombstone = true;
  const versioning::VersionedValue value =
      versioning::Update(versioning::Update({}, {}, live), {}, erased);
  ASSERT_EQ(value.siblings.size(), 2U);
  replication::pb::Page page;
  versioning::Encode(value, page.add_entries()->mutable_value());

  const auto intents = DecodeIntents(page);
  ASSERT_TRUE(intents.ok()) << intents.status().ToString();
  ASSERT_EQ(intents->size(), 1U);
  EXPECT_EQ(intents->front().deciding_nodes, intent.deciding_nodes);
}

}  // namespace
}  // namespace kvfs::client
