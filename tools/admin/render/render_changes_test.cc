#include "tools/admin/render/render_changes.h"

#include <gtest/gtest.h>

namespace kvfs::tools {
namespace {

TEST(GroupId, IsReadBackAndNothingElseIs) {
  const Result<admin::HistoryGroup> group = ParseGroupId("3-10-25");
  ASSERT_TRUE(group.ok());
  EXPECT_EQ(group->author(), 3U);
  EXPECT_EQ(group->last(), 25);
  for (const char* const id : {"", "3", "3-10", "3-10-25x", "3 10 25", "a-b-c"}) {
    EXPECT_FALSE(ParseGroupId(id).ok()) << id;
  }
}

}  // namespace
}  // namespace kvfs::tools
