// A partition key of many pages comes to a home that lacks it, though it is written all the time.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "kvcore/model/keys.h"
#include "kvcore/node/sim_nodes_test_support.h"

namespace kvfs::node {
namespace {

using test::SimNodes;

constexpr int kLargeKeyItems = 400;
constexpr int kPatience = 5000;  // writes

// The parameter is the home's place in the preference list.
class LargeKeyTest : public ::testing::TestWithParam<size_t> {
 protected:
  void SetUp() override { Write(kLargeKeyItems); }

  void Write(int times) {
    for (int i = 0; i < times; ++i, ++written_) {
      client::Commit commit;
      commit.txns.push_back(test::Put("pk", "item" + std::to_string(written_ * 7 % kLargeKeyItems),
                                      Bytes(200, 'x') + std::to_string(written_)));
      const auto result = cluster_.Run(cluster_.client()->Submit(std::move(commit)));
      ASSERT_TRUE(result.status.ok()) << result.status.ToString();
      latest_ = result.states.front();
    }
  }
  size_t NodeAt(size_t place) const {
    const uint32_t partition =
        replication::PartitionOf(replication::PlaceOf("pk"), SimNodes::kPartitionBits);
    return cluster_.placement().HomesOf(partition)[place % 3] - 1;
  }
  bool KeepsUp() {
    ClusterNode* const node = cluster_.node(NodeAt(GetParam()));
    if (node == nullptr || !node->IsSound()) {
      return false;
    }
    const auto state = node->replica()->store.StateOf("pk");
    return state.ok() && *state == latest_;
  }
  std::map<Bytes, Bytes> ContentAt(size_t place) {
    const Bytes prefix = replication::PkPrefix("pk");
    const auto stored =
        cluster_.node(NodeAt(place))->store()->Scan(prefix, replication::PrefixEnd(prefix));
    std::map<Bytes, Bytes> content;
    for (; stored->Valid(); stored->Next()) {
      content.emplace(stored->key(), stored->value());
    }
    return content;
  }
  void ExpectToCatchUp() {
    cluster_.Start(NodeAt(GetParam()));
    for (int i = 0; i < kPatience && !KeepsUp(); ++i) {
      Write(1);
    }
    ASSERT_TRUE(KeepsUp());
    cluster_.world().RunFor(100'000);
    EXPECT_TRUE(ContentAt(GetParam()) == ContentAt(GetParam() + 1));
  }

  SimNodes cluster_{1};
  int written_ = 0;
  replication::PkState latest_;
};

TEST_P(LargeKeyTest, AHomeThatWasAwayCatchesUp) {
  cluster_.Kill(NodeAt(GetParam()));
  Write(kLargeKeyItems / 2);
  ExpectToCatchUp();
}

TEST_P(LargeKeyTest, AHomeThatHasLostItsDiskIsRebuilt) {
  cluster_.Kill(NodeAt(GetParam()));
  cluster_.LoseDisk(NodeAt(GetParam()));
  ExpectToCatchUp();
}

INSTANTIATE_TEST_SUITE_P(FirstAndLast, LargeKeyTest, ::testing::Values(0, 2));

}  // namespace
}  // namespace kvfs::node
