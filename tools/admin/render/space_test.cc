#include "tools/admin/render/space.h"

#include <gtest/gtest.h>

namespace kvfs::tools {
namespace {

TEST(Space, NamesAndAttributesCountAsFiles) {
  const SpaceShares shares =
      DivideSpace({.total = 100, .local = 10, .overhead = 20, .files = 30, .history = 25});
  EXPECT_EQ(shares.files, 45U);
  EXPECT_EQ(shares.history, 25U);
  EXPECT_EQ(shares.local, 10U);
  EXPECT_EQ(shares.other, 20U);
}

TEST(Space, CompressedContentShrinksAllCountsAlike) {
  const SpaceShares shares =
      DivideSpace({.total = 100, .files = 200, .history = 100, .cache = 60, .waiting = 40});
  EXPECT_EQ(shares.files, 50U);
  EXPECT_EQ(shares.history, 25U);
  EXPECT_EQ(shares.cache, 15U);
  EXPECT_EQ(shares.waiting, 10U);
}

TEST(Space, SharesAddUpAlthoughTheStoreChangedBetweenTwoMeasures) {
  const SpaceShares shares = DivideSpace({.total = 10, .local = 7, .overhead = 9, .history = 5});
  EXPECT_EQ(shares.files + shares.history + shares.local + shares.other, 10U);
}

}  // namespace
}  // namespace kvfs::tools
