#include "kvcore/journal/log/pending_item.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvfs::journal {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr uint64_t kLaptop = 10;
constexpr uint64_t kDesktop = 20;
constexpr Dot kQuorumWrite = {30, 1};

class PendingItemTest : public ::testing::Test {
 protected:
  // Adds a write by an author whose trunk was in state 1. An empty value erases the item.
  void Write(const Dot& dot, const Bytes& value) {
    item_.value.siblings.push_back({dot, 0, value.empty(), value});
    item_.value.context.push_back(dot);
    item_.seen.seq = 1;
  }

  std::vector<Bytes> VisibleOn(uint64_t trunk_seq, const Frontier& merged = {}) {
    const versioning::VersionedValue trunk = {{{kQuorumWrite, 0, false, "trunk"}}, {kQuorumWrite}};
    replication::PkState state;
    state.seq = trunk_seq;
    std::vector<Bytes> values;
    for (const auto& sibling : VisibleSiblings(trunk, state, merged, item_)) {
      values.push_back(sibling.value);
    }
    return values;
  }

  PendingItem item_;
};

TEST_F(PendingItemTest, WriteHidesTheTrunkThatItsAuthorSaw) {
  Write({kLaptop, 1}, "new");
  EXPECT_THAT(VisibleOn(1), ElementsAre("new"));
}

TEST_F(PendingItemTest, LaterTrunkValueIsConcurrent) {
  Write({kLaptop, 1}, "new");
  EXPECT_THAT(VisibleOn(2), ElementsAre("new", "trunk"));
}

TEST_F(PendingItemTest, TrunkDecidesOnceTheWriteIsMerged) {
  Write({kLaptop, 1}, "new");
  EXPECT_THAT(VisibleOn(3, {{kLaptop, 1}}), ElementsAre("trunk"));
}

TEST_F(PendingItemTest, ConcurrentWritesAreBothKept) {
  Write({kLaptop, 1}, "laptop");
  Write({kDesktop, 1}, "desktop");
  EXPECT_THAT(VisibleOn(1), ElementsAre("laptop", "desktop"));
}

TEST_F(PendingItemTest, ErasureHidesTheTrunkThatItsAuthorSaw) {
  Write({kDesktop, 1}, "");
  EXPECT_THAT(VisibleOn(1), IsEmpty());
}

TEST_F(PendingItemTest, TruncatedEncodingIsRefused) {
  Write({kLaptop, 1}, "laptop");
  Write({kDesktop, 1}, "desktop");
  const Bytes stored = EncodePending(item_);
  EXPECT_EQ(DecodePending(stored)->value, item_.value);
  for (size_t size = 0; size < stored.size(); ++size) {
    EXPECT_EQ(DecodePending(stored.substr(0, size)).status().code(), Code::kCorruption) << size;
  }
}

}  // namespace
}  // namespace kvfs::journal
