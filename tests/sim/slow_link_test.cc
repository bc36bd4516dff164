// Merges and state transfers whose messages take seconds, because one node has a slow link.
#include <gtest/gtest.h>
#include <algorithm>
#include <random>

#include "kvcore/model/keys.h"
#include "kvcore/node/sim_nodes_test_support.h"
#include "tests/support/units.h"

namespace kvfs::sim {
namespace {

using node::test::SimNodes;

// The parameter is the node behind the slow link. One of the three is the key's first primary.
class SlowLink : public ::testing::TestWithParam<env::NodeId> {
 protected:
  static constexpr int kItems = 2500;
  static constexpr int64_t kItemBytes = 4000;
  static constexpr int64_t kBytesPerSecond = 250'000;
  static constexpr int64_t kCopyMicros = kItems * kItemBytes / kBytesPerSecond * kSecond;

  static Bytes KeyOf(int number) { return "k" + std::to_string(number); }

  Status Put(client::Client* client, const Bytes& ck) {
    Bytes value(kItemBytes, '\0');
    std::ranges::generate(value, [this] { return static_cast<char>(random_()); });
    client::Commit commit;
    commit.txns.push_back(node::test::Put("pk", ck, std::move(value)));
    return cluster_.Run(client->Submit(std::move(commit))).status;
  }

  void WriteDuringPartition(client::Client* client, int64_t bytes_per_second = kBytesPerSecond) {
    auto& bus = cluster_.world().bus();
    (void)bus.Partition({GetParam(), cluster_.ClientId(1)});
    for (int number = 0; number < kItems; ++number) {
      ASSERT_TRUE(Put(client, KeyOf(number)).ok());
    }
    for (const env::NodeId other : {1, 2, 3}) {
      bus.SetLink(GetParam(), other, {.bytes_per_second = bytes_per_second});
      bus.SetLink(other, GetParam(), {.bytes_per_second = bytes_per_second});
    }
    bus.MendAll();
  }

  // Waits until each trunk has the last item and no branch is left.
  bool IsInSyncWithin(int64_t micros) {
    const auto is_in_sync = [this](size_t index) {
      node::ClusterNode* const node = cluster_.node(index);
      return *node->store()->Contains(replication::PkPrefix("pk") + KeyOf(kItems - 1)) &&
             !*node->replica()->branches.Contains("pk");
    };
    for (; micros > 0; micros -= kSecond) {
      if (is_in_sync(0) && is_in_sync(1) && is_in_sync(2)) {
        return true;
      }
      cluster_.world().RunFor(kSecond);
    }
    return false;
  }

  SimNodes cluster_{1, 3, true, false, 0, 1, [](node::ClusterNodeOptions* options) {
                      options->home.page_bytes = replication::HomeOptions().page_bytes;
                    }};
  client::Client* const near_ = cluster_.client();
  client::Client* const far_ = cluster_.AnotherClient(1);
  std::mt19937_64 random_{GetParam()};
};

TEST_P(SlowLink, LargeBranchIsMerged) {
  WriteDuringPartition(far_);
  EXPECT_TRUE(IsInSyncWithin(2 * kCopyMicros));
  const auto item = cluster_.Run(near_->Get({"pk", KeyOf(kItems - 1)}));
  EXPECT_TRUE(item.ok() && item->has_value());
}

TEST_P(SlowLink, CallsWaitForASliceThatOutlastsTheirTimeOut) {
  WriteDuringPartition(far_, 80'000);
  cluster_.world().RunFor(5 * kSecond);
  const int64_t began = cluster_.world().scheduler().NowMicros();
  auto read = far_->Get({"pk", KeyOf(kItems - 1)});
  const Status written = Put(far_, "later");
  const auto item = cluster_.Run(std::move(read));
  EXPECT_TRUE(written.ok()) << written.ToString();
  EXPECT_TRUE(item.ok() && item->has_value()) << item.status().ToString();
  EXPECT_GT(cluster_.world().scheduler().NowMicros() - began, 100 * kSecond);
}

TEST_P(SlowLink, CallsGiveUpOnAMergeThatKeepsFailing) {
  WriteDuringPartition(far_, 4'000);
  cluster_.world().RunFor(5 * kSecond);
  auto read = far_->Get({"pk", KeyOf(kItems - 1)});
  cluster_.world().RunFor(330 * kSecond);
  const int64_t waited_until = cluster_.world().scheduler().NowMicros();
  EXPECT_EQ(cluster_.Run(std::move(read)).status().code(), Code::kUnavailable);
  EXPECT_EQ(cluster_.world().scheduler().NowMicros(), waited_until) << "it had not ended";
}

TEST_P(SlowLink, LargeBranchIsMergedWhileTheOtherSideWrites) {
  WriteDuringPartition(far_);
  const auto now = [this] { return cluster_.world().scheduler().NowMicros(); };
  const int64_t healed = now();
  while (!IsInSyncWithin(kSecond)) {
    ASSERT_LT(now() - healed, 10 * kCopyMicros);
    const int64_t began = now();
    ASSERT_TRUE(Put(near_, "near").ok());
    EXPECT_LT(now() - began, 5 * kSecond);
  }
}

TEST_P(SlowLink, ReplicaCatchesUp) {
  WriteDuringPartition(near_);
  EXPECT_TRUE(IsInSyncWithin(3 * kCopyMicros));
}

INSTANTIATE_TEST_SUITE_P(Nodes, SlowLink, ::testing::Values(1, 2, 3));

}  // namespace
}  // namespace kvfs::sim
