// How long the first call waits on the side that has lost its quorum.
#include <gtest/gtest.h>

#include <string>

#include "fs/vfs/sides_test_support.h"

namespace kvfs::fs {
namespace {

class DetectionTime : public SidesTest {};

// A node needs 1.5 s to notice, and a mount 1 s for each node that it tries.
TEST_F(DetectionTime, MountAndNodesNoticeACutTogether) {
  for (int round = 0; round < 8; ++round) {  // directories differ in the order of their replicas
    const auto directory =
        nodes_.Run(vfs_[kFar]->MakeDirectory(kRootIno, std::to_string(round), 0755, who_));
    ASSERT_TRUE(directory.ok());
    ASSERT_EQ(WriteFile(kFar, directory->attr.ino, "before", "text"), 0);
    Cut();
    const int64_t began = Now();
    EXPECT_EQ(WriteFile(kFar, directory->attr.ino, "after", "text"), 0);
    EXPECT_LT(Now() - began, 5 * kSecond / 2) << "round " << round;
    Heal();
  }
}

}  // namespace
}  // namespace kvfs::fs
