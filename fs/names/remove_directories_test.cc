// Namespace::RemoveDirectories().
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/test_tree.h"

namespace kvfs::fs {
namespace {

class RemoveDirectories : public ::testing::Test {
 protected:
  void SetUp() override {
    for (const char* const path : {"/a", "/b", "/c"}) {
      ASSERT_TRUE(tree_.Dir(path).ok());
    }
  }
  int Remove(std::set<Bytes> names) {
    return tree_.Await(tree_.names().RemoveDirectories(tree_.names().Root(), std::move(names)))
        .value();
  }

  testing::TestTree tree_;
};

TEST_F(RemoveDirectories, RemovesNamesRecordsAndLinksToTheParent) {
  const InodeRef first = tree_.Find("/a")->ref;
  const InodeRef last = tree_.Find("/c")->ref;
  ASSERT_EQ(Remove({"a", "c"}), 0);
  EXPECT_THAT(tree_.List("/"), ::testing::ElementsAre("b"));
  EXPECT_EQ(tree_.Stat("/").nlink, 3U);
  EXPECT_FALSE(tree_.Await(tree_.names().GetAttr(first)).ok());
  EXPECT_FALSE(tree_.Await(tree_.names().GetAttr(last)).ok());
}

TEST_F(RemoveDirectories, RemovesNoneIfOneCannotGo) {
  ASSERT_TRUE(tree_.File("/b/file").ok());
  EXPECT_EQ(Remove({"a", "b", "c"}), ENOTEMPTY);
  EXPECT_EQ(Remove({"a", "missing"}), ENOENT);
  EXPECT_THAT(tree_.List("/"), ::testing::UnorderedElementsAre("a", "b", "c"));
  EXPECT_EQ(tree_.Stat("/").nlink, 5U);
}

}  // namespace
}  // namespace kvfs::fs
