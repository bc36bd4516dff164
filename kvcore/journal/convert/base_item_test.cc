#include "kvcore/journal/convert/base_item.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>

#include "kvcore/journal/log/pending_item.h"
#include "kvcore/model/messages.h"

namespace kvfs::journal {
namespace {

struct Base {
  pb::BaseKey key;
  pb::BaseItem item;
};

// Each writer has made one record, without knowing of the others.
versioning::VersionedValue ValuesBy(const std::vector<uint64_t>& writers) {
  versioning::VersionedValue value;
  for (const uint64_t writer : writers) {
    value.siblings.push_back({{writer, 1}, writer, false, std::to_string(writer)});
    value.context.push_back({writer, 1});
  }
  return value;
}

Base BaseWith(const std::vector<uint64_t>& merged, const std::vector<uint64_t>& pending) {
  Base base;
  replication::BranchCounts records;
  for (const uint64_t writer : merged) {
    records[writer] = 1;
  }
  *base.key.mutable_state() =
      replication::ToProto(replication::PkState{.epoch = {}, .seq = 1 + merged.size()});
  replication::ToProto(records, base.key.mutable_merged());
  for (const uint64_t writer : pending) {
    records[writer] = 1;
  }
  replication::ToProto(records, base.key.mutable_known());
  if (!merged.empty()) {
    versioning::Encode(ValuesBy(merged), base.item.mutable_trunk());
  }
  if (!pending.empty()) {
    base.item.set_pending(EncodePending({.value = ValuesBy(pending), .seen = {}}));
  }
  return base;
}

TEST(BaseItem, ValueThatOneSideHasPrunedSurvivesEveryOrderOfJoins) {
  const std::array bases{BaseWith({1}, {2}), BaseWith({1}, {1, 2}), BaseWith({}, {1, 3}),
                         BaseWith({1}, {})};
  std::array<size_t, 4> order{0, 1, 2, 3};
  do {
    Base joined;
    for (const size_t next : order) {
      joined.item = *JoinItems({joined.key, joined.item}, {bases[next].key, bases[next].item});
      joined.key = JoinKeys(joined.key, bases[next].key);
    }
    const auto siblings = ShownIn(joined.item);
    std::string shown;
    for (const versioning::Sibling& sibling : *siblings) {
      shown += sibling.value;
    }
    EXPECT_EQ(shown, "123") << ::testing::PrintToString(order);
  } while (std::ranges::next_permutation(order).found);
}

}  // namespace
}  // namespace kvfs::journal
