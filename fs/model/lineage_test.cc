#include "fs/model/lineage.h"

#include <gtest/gtest.h>

#include <initializer_list>

namespace kvfs::fs {
namespace {

pb::Inode WrittenBy(std::initializer_list<uint32_t> writers, pb::Inode record = {}) {
  for (const uint32_t writer : writers) {
    AddRevision(writer, &record);
  }
  return record;
}

TEST(Lineage, TwoVersionsTellWhereTheyParted) {
  const pb::Inode base = WrittenBy({1, 2, 3, 1});
  for (const auto& left :
       {WrittenBy({1, 1, 1}, base), WrittenBy({3}, base), WrittenBy({4, 1}, base)}) {
    for (const auto& right : {WrittenBy({2}, base), WrittenBy({5, 2, 5, 6}, base)}) {
      EXPECT_EQ(CommonRevision(left, right), RevisionOf(base));
      EXPECT_EQ(CommonRevision(right, left), RevisionOf(base));
    }
  }
}

TEST(Lineage, OnlyWhatAVersionHasComeFromPrecedesIt) {
  const pb::Inode base = WrittenBy({1, 2});
  EXPECT_TRUE(Precedes(pb::Inode(), base));
  EXPECT_TRUE(Precedes(base, WrittenBy({2, 3}, base)));
  EXPECT_FALSE(Precedes(base, base));
  EXPECT_FALSE(Precedes(WrittenBy({3}, base), base));
  EXPECT_FALSE(Precedes(WrittenBy({1}, base), WrittenBy({2, 2}, base)));
}

TEST(Lineage, WhatALoneMountWroteIsRevisionZero) {
  EXPECT_EQ(CommonRevision(WrittenBy({1}), WrittenBy({2})), Revision{0});
}

TEST(Lineage, AMountOnBothSidesLeavesItOpen) {
  const pb::Inode base = WrittenBy({1, 2});
  EXPECT_EQ(CommonRevision(WrittenBy({1}, base), WrittenBy({1, 1}, base)), std::nullopt);
}

TEST(Lineage, WhatIsForgottenMakesTheAnswerEarlierNeverLater) {
  const pb::Inode first = WrittenBy({1});
  const pb::Inode base = WrittenBy({2}, first);
  const pb::Inode many = WrittenBy({3, 4, 5, 6, 7, 8, 9, 10, 1}, base);
  EXPECT_EQ(many.lineage_size(), kMaxLineage);
  EXPECT_EQ(CommonRevision(many, WrittenBy({2}, base)), RevisionOf(first));
}

}  // namespace
}  // namespace kvfs::fs
