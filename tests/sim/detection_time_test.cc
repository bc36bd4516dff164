// How long the first call waits on the side that has lost its quorum.
#include <gtest/gtest.h>

#include <string>

#include "fs/mount/tests/sides_test_support.h"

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

// Nodes 2 and 4 hold a branch, and do not know yet that their link has failed again. Their client
// loses the other nodes `client_micros` later. Returns how long its next two writes take.
int64_t PauseOfABrokenMerge(const Bytes& pk, int64_t client_micros) {
  node::test::SimNodes cluster(1, 5, true, false, 0, /*sites=*/2, [](auto* options) {
    options->branches.merge_every_micros = 100'000 * kSecond;
  });
  auto& world = cluster.world();
  const env::NodeId client_id = cluster.ClientId(1);
  const auto write = [&pk, far = cluster.AnotherClient(1)] {
    client::Commit commit;
    commit.txns.push_back(node::test::Put(pk, "item", "value"));
    return far->Submit(std::move(commit));
  };
  (void)world.bus().Partition({2, 4, client_id});
  EXPECT_TRUE(cluster.Run(write()).status.ok());
  world.bus().MendAll();
  (void)world.bus().Partition({client_id});
  world.RunFor(30 * kSecond);

  world.bus().MendAll();
  for (const env::NodeId lost : {1, 3, 5}) {
    world.bus().Cut(2, lost);
    world.bus().Cut(4, lost);
  }
  const int64_t began = world.scheduler().NowMicros();
  auto first = write();
  world.RunFor(client_micros);
  (void)world.bus().Partition({2, 4, client_id});
  EXPECT_TRUE(cluster.Run(std::move(first)).status.ok());
  EXPECT_TRUE(cluster.Run(write()).status.ok());
  return world.scheduler().NowMicros() - began;
}

TEST(DetectionTimeOfAMerge, DoesNotGrowWithTheNumberOfLostReplicas) {
  for (int key = 0; key < 8; ++key) {
    EXPECT_LT(PauseOfABrokenMerge(std::to_string(key), 0), 5 * kSecond / 2) << "key " << key;
  }
}

TEST(DetectionTimeOfAMerge, MountNoticesACutWhileItWaits) {
  for (int key = 0; key < 8; ++key) {
    EXPECT_LT(PauseOfABrokenMerge(std::to_string(key), kSecond / 2), 5 * kSecond / 2)
        << "key " << key;
  }
}

}  // namespace
}  // namespace kvfs::fs
