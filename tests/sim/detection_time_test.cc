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

// Nodes 2 and 4 hold a branch, and do not know yet that the link has failed again.
TEST(DetectionTimeOfAMerge, DoesNotGrowWithTheNumberOfLostReplicas) {
  for (int round = 0; round < 8; ++round) {
    node::test::SimNodes cluster(1, 5, true, false, 0, /*sites=*/2, [](auto* options) {
      options->branches.merge_every_micros = 100'000 * kSecond;
    });
    auto& world = cluster.world();
    client::Client* const far = cluster.AnotherClient(1);
    const auto cut_and_write = [&](const Bytes& value) {
      world.bus().MendAll();
      (void)world.bus().Partition({2, 4, cluster.ClientId(1)});
      client::Commit commit;
      commit.txns.push_back(node::test::Put(std::to_string(round), "item", value));
      EXPECT_TRUE(cluster.Run(far->Submit(std::move(commit))).status.ok());
    };
    cut_and_write("first");
    world.bus().MendAll();
    (void)world.bus().Partition({cluster.ClientId(1)});
    world.RunFor(30 * kSecond);
    const int64_t began = world.scheduler().NowMicros();
    cut_and_write("second");
    EXPECT_LT(world.scheduler().NowMicros() - began, 5 * kSecond / 2) << "round " << round;
  }
}

}  // namespace
}  // namespace kvfs::fs
