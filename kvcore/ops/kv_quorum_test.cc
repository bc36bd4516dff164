#include "kvcore/ops/kv_quorum.h"

#include <gtest/gtest.h>

namespace kvfs::ops {
namespace {

Result<KvQuorum> QuorumOfThree(std::string_view text, KvQuorum::Use use) {
  return KvQuorum::Parse(text, use, "", replication::Electorate(std::vector<env::NodeId>{1, 2, 3}));
}

TEST(KvQuorumTest, NumberCountsReplicas) {
  const auto one = QuorumOfThree("1", KvQuorum::Use::kRead);
  ASSERT_TRUE(one.ok());
  EXPECT_TRUE(one->IsMetBy({3}));
  EXPECT_FALSE(one->IsMetBy({}));
  EXPECT_FALSE(one->needs_majority());
  const auto three = QuorumOfThree("3", KvQuorum::Use::kWrite);
  ASSERT_TRUE(three.ok());
  EXPECT_TRUE(three->exceeds_majority());
  EXPECT_FALSE(three->IsMetBy({1, 2}));
  EXPECT_EQ(three->DescribeShortfall({1, 2}),
            "reached 2 of 3 replicas, and W=3 needs 3 (missing: node 3)");
}

TEST(KvQuorumTest, SmallWActsAsMajorityAndSaysSo) {
  for (const char* const text : {"1", "one"}) {
    const auto quorum = QuorumOfThree(text, KvQuorum::Use::kWrite);
    ASSERT_TRUE(quorum.ok());
    EXPECT_FALSE(quorum->IsMetBy({1}));
    EXPECT_TRUE(quorum->IsMetBy({1, 3}));
    EXPECT_TRUE(quorum->note().contains("acts as W=2")) << quorum->note();
  }
  EXPECT_EQ(QuorumOfThree("", KvQuorum::Use::kWrite)->note(), "");
}

TEST(KvQuorumTest, ImpossibleValuesAreRefused) {
  for (const char* const text : {"0", "4", "-1", "1-", "99999999999999999999999", "most"}) {
    EXPECT_EQ(QuorumOfThree(text, KvQuorum::Use::kRead).status().code(), Code::kInvalidArgument)
        << text;
  }
}

TEST(KvQuorumTest, LayoutChangeNeedsBothMajorities) {
  replication::Electorate replicas(std::vector<env::NodeId>{1, 2, 3, 4});
  replicas.sets = {{1, 2, 3}, {1, 2, 4}};
  const auto quorum = KvQuorum::Parse("2", KvQuorum::Use::kWrite, "", replicas);
  ASSERT_TRUE(quorum.ok());
  EXPECT_FALSE(quorum->IsMetBy({1, 3}));
  EXPECT_TRUE(quorum->IsMetBy({1, 2}));
}

}  // namespace
}  // namespace kvfs::ops
