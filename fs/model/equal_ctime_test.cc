// Merges a deleted version of a file with a live one that has the same ctime.
#include <gtest/gtest.h>

#include "fs/model/conflict.h"
#include "fs/model/lineage.h"
#include "fs/model/posix.h"

namespace kvfs::fs {
namespace {

class EqualCtime : public ::testing::Test {
 protected:
  EqualCtime() {
    deleted_.set_mode(S_IFREG | 0644);
    deleted_.mutable_ctime()->set_set_at(100);
    AddRevision(1, &deleted_);
    live_ = deleted_;
    live_.set_nlink(1);
  }

  bool StaysDeleted() const {
    return MergeInode({{.record = deleted_}, {.record = live_}}, {}).is_deleted;
  }

  pb::Inode deleted_;
  pb::Inode live_;
};

TEST_F(EqualCtime, DeletionWinsOverARead) {
  live_.mutable_atime()->set_set_at(200);
  EXPECT_TRUE(StaysDeleted());
  AddRevision(1, &deleted_);  // as when its space is reclaimed
  EXPECT_TRUE(StaysDeleted());
}

TEST_F(EqualCtime, DeletionWinsOverTheCompactionOfAnOverlay) {
  deleted_.mutable_content()->set_overlay(1);
  AddRevision(2, &live_);
  EXPECT_TRUE(StaysDeleted());
  live_.mutable_mtime()->set_set_at(100);  // a write follows
  EXPECT_FALSE(StaysDeleted());
}

TEST_F(EqualCtime, WriteSurvives) {
  AddRevision(2, &live_);
  EXPECT_FALSE(StaysDeleted());
  AddRevision(1, &deleted_);
  EXPECT_FALSE(StaysDeleted());
}

TEST_F(EqualCtime, ChmodSurvives) {
  live_.set_owner_set_at(100);
  EXPECT_FALSE(StaysDeleted());
}

}  // namespace
}  // namespace kvfs::fs
