// Commits over two keys, whose decision the primary of the prepared key sends on.
#include <gtest/gtest.h>

#include <string>

#include "kvcore/node/sim_nodes_test_support.h"

namespace kvfs::node {
namespace {

class FollowUpTest : public ::testing::Test {
 protected:
  // Creates the item `ck` in both keys, so a second execution would be refused.
  Status CreateBoth(const std::string& first, const std::string& second, const Bytes& ck) {
    client::Commit commit;
    for (const std::string& pk : {first, second}) {
      commit.txns.push_back(test::Put(pk, ck, "value"));
      commit.txns.back().asserts.push_back({client::Assert::Kind::kAbsent, ck, {}});
    }
    return nodes_.Run(nodes_.client()->Submit(std::move(commit))).status;
  }
  bool Has(const std::string& pk, const Bytes& ck) {
    return test::Must(nodes_.Run(observer_->Get({pk, ck}))).has_value();
  }

  test::SimNodes nodes_{7};
  client::ClusterClient* const observer_ = nodes_.AnotherClient(1);
};

TEST_F(FollowUpTest, CommitHappensOnceWhicheverMessageIsLost) {
  for (int lost = 0; lost < 20; ++lost) {
    for (const std::string second : {"b", "c", "d", "e"}) {  // they have different primaries
      const Bytes ck = second + std::to_string(lost);
      nodes_.world().bus().SetFilter(
          [left = lost](const env::Message&) mutable { return left-- != 0; });
      const Status status = CreateBoth("a", second, ck);
      EXPECT_TRUE(status.ok()) << ck << ": " << status.ToString();
      EXPECT_TRUE(Has("a", ck) && Has(second, ck)) << ck;
    }
  }
}

TEST_F(FollowUpTest, RefusalOfEitherStepChangesNothing) {
  ASSERT_TRUE(CreateBoth("a", "b", "item").ok());
  EXPECT_EQ(CreateBoth("c", "b", "item").code(), Code::kConflict);
  EXPECT_EQ(CreateBoth("a", "d", "item").code(), Code::kConflict);
  EXPECT_FALSE(Has("c", "item"));
  EXPECT_FALSE(Has("d", "item"));
}

TEST_F(FollowUpTest, ClientThatGetsNoReplyReportsAnUnknownOutcomeAndUndoesNothing) {
  ASSERT_TRUE(CreateBoth("a", "b", "first").ok());
  nodes_.world().RunFor(1'000'000);
  nodes_.world().bus().SetFilter(
      [client = nodes_.ClientId(0)](const env::Message& message) { return message.to != client; });
  EXPECT_EQ(CreateBoth("a", "b", "second").code(), Code::kOutcomeUnknown);
  EXPECT_TRUE(Has("a", "second"));
  EXPECT_TRUE(Has("b", "second"));
}

}  // namespace
}  // namespace kvfs::node
