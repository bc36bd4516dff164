// The key-value store on whole nodes of simulated machines.
#include "kvcore/ops/kv_store.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "kvcore/node/sim_nodes_test_support.h"
#include "tests/support/units.h"

namespace kvfs::ops {
namespace {

class KvStoreTest : public ::testing::Test {
 protected:
  using Dots = std::vector<versioning::Dot>;
  using Values = std::vector<Bytes>;

  KvStoreTest() {
    for (size_t number = 0; number < cluster_.nodes(); ++number) {
      node::ClusterNode* const one = cluster_.node(number);
      stores_.push_back(std::make_unique<KvStore>(one, one->placement()));
    }
    cluster_.world().RunFor(3 * kSecond);
  }
  ~KvStoreTest() override {
    for (const auto& store : stores_) {
      cluster_.Run(store->Close());
    }
  }

  static KvChange Change(std::optional<Bytes> value, std::optional<Dots> replaces = std::nullopt) {
    return {.key = replication::ItemKey("cart", "item"),
            .value = std::move(value),
            .replaces = std::move(replaces)};
  }
  Task<Result<versioning::Dot>> Begin(KvChange change, const char* w, size_t at) {
    return stores_[at]->Write(std::move(change),
                              *stores_[at]->QuorumOf("cart", w, KvQuorum::Use::kWrite));
  }
  Status Write(KvChange change, const char* w = "", size_t at = 0) {
    return cluster_.Run(Begin(std::move(change), w, at)).status();
  }
  Result<versioning::VersionedValue> Get(const char* r = "", size_t at = 0) {
    replication::pb::ReadRequest request;
    request.set_pk("cart");
    request.add_cks("item");
    const KvQuorum quorum = *stores_[at]->QuorumOf("cart", r, KvQuorum::Use::kRead);
    KVFS_ASSIGN_OR_RETURN(const auto reply, cluster_.Run(stores_[at]->Read(request, quorum)));
    if (reply.entries().empty()) {
      return versioning::VersionedValue();
    }
    return versioning::Decode(reply.entries(0).value());
  }
  std::vector<versioning::Sibling> Siblings(const char* r = "", size_t at = 0) {
    const auto value = Get(r, at);
    EXPECT_TRUE(value.ok()) << value.status().ToString();
    return value.ok() ? value->siblings : std::vector<versioning::Sibling>();
  }
  Values SortedValues(const char* r = "", size_t at = 0) {
    Values values;
    for (const versioning::Sibling& sibling : Siblings(r, at)) {
      values.push_back(sibling.value);
    }
    std::ranges::sort(values);
    return values;
  }

  node::test::SimNodes cluster_{11, 3, true, true};
  std::vector<std::unique_ptr<KvStore>> stores_;
};

TEST_F(KvStoreTest, ContextReplacesExactlyItsVersions) {
  ASSERT_TRUE(Write(Change("old")).ok());
  const Dots seen = DotsOf(Siblings());
  ASSERT_TRUE(Write(Change("a", seen)).ok());
  const auto second = cluster_.Run(Begin(Change("b", seen), "", 1));
  ASSERT_TRUE(second.ok());
  EXPECT_EQ(SortedValues(), (Values{"a", "b"}));
  // A vector that covers "b" would also cover "a", which the same primary wrote earlier.
  ASSERT_TRUE(Write(Change("c", Dots{*second})).ok());
  EXPECT_EQ(SortedValues(), (Values{"a", "c"}));
  ASSERT_TRUE(Write(Change("merged", DotsOf(Siblings()))).ok());
  EXPECT_EQ(SortedValues("3"), Values{"merged"});
}

TEST_F(KvStoreTest, ConcurrentPutsAllBecomeSiblings) {
  std::vector<Task<Result<versioning::Dot>>> puts;
  for (size_t at = 0; at < stores_.size(); ++at) {
    puts.push_back(Begin(Change(std::to_string(at), Dots()), "", at));
  }
  for (auto& put : puts) {
    EXPECT_TRUE(cluster_.Run(std::move(put)).ok());
  }
  EXPECT_EQ(SortedValues(), (Values{"0", "1", "2"}));
}

TEST_F(KvStoreTest, OneOfConcurrentConditionalPutsWins) {
  std::vector<Task<Result<versioning::Dot>>> puts;
  for (size_t at = 0; at < stores_.size(); ++at) {
    KvChange change = Change(std::to_string(at), Dots());
    change.if_unchanged = true;
    puts.push_back(Begin(std::move(change), "", at));
  }
  int conflicts = 0;
  for (auto& put : puts) {
    conflicts += cluster_.Run(std::move(put)).status().code() == Code::kConflict ? 1 : 0;
  }
  EXPECT_EQ(conflicts, 2);
  EXPECT_EQ(Siblings().size(), 1U);
}

TEST_F(KvStoreTest, DeleteKeepsVersionsThatItHasNotSeen) {
  ASSERT_TRUE(Write(Change("old")).ok());
  const Dots seen = DotsOf(Siblings());
  ASSERT_TRUE(Write(Change("new", Dots())).ok());
  ASSERT_TRUE(Write(Change(std::nullopt, seen)).ok());
  EXPECT_EQ(SortedValues(), Values{"new"});
  ASSERT_TRUE(Write(Change(std::nullopt, DotsOf(Siblings()))).ok());
  EXPECT_EQ(SortedValues(), Values());
}

TEST_F(KvStoreTest, IsolatedNodeStoresNothingAndSaysSo) {
  ASSERT_TRUE(Write(Change("old"), "3").ok());
  cluster_.world().bus().Partition({3});
  for (const char* const w : {"1", "quorum"}) {
    const Status alone = Write(Change("new"), w, 2);
    EXPECT_TRUE(alone.message().starts_with("nothing was changed: reached 1 of 3 replicas"))
        << alone.ToString();
  }
  EXPECT_EQ(Get("2", 2).status().code(), Code::kUnavailable);
  EXPECT_EQ(SortedValues("1", 2), Values{"old"});
  EXPECT_EQ(Write(Change("new"), "3").code(), Code::kUnavailable);
  EXPECT_EQ(Get("3").status().code(), Code::kUnavailable);
  EXPECT_EQ(SortedValues(), Values{"old"});
}

}  // namespace
}  // namespace kvfs::ops
