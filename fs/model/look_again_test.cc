#include "fs/model/look_again.h"

#include <gtest/gtest.h>

namespace kvfs::fs {
namespace {

TEST(LookAgainTest, JobsOfOneMomentForDifferentPlacesDoNotReplaceEachOther) {
  const InodeRef file{.ino = 7, .home = 5};
  const auto job_for = [file](Ino parent) {
    pb::Link place;
    place.set_parent(parent);
    return LookAgainLine(file, {place}, /*now_millis=*/1000).first;
  };
  EXPECT_NE(job_for(2), job_for(3));
  EXPECT_EQ(keys::ParseWorkId(job_for(2).id), file);
}

}  // namespace
}  // namespace kvfs::fs
