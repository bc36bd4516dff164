#include "kvcore/journal/exact_item.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "kvcore/model/transaction.h"

namespace kvfs::journal {
namespace {

// One lock's items in the journal, as machines with different copies of the trunk see them.
class ExactItemTest : public ::testing::Test {
 protected:
  using Copy = std::optional<client::Item>;

  static client::Item ItemAt(Bytes ck, client::Dot dot, Bytes value) {
    return {.ck = std::move(ck),
            .version = {.high = dot.epoch, .low = dot.counter},
            .siblings = {{.dot = dot, .value = std::move(value)}}};
  }
  ExactItem SeenWith(const Copy& trunk) const { return {{"pk", "ck"}, trunk, journal_}; }

  // An empty value erases.
  void Change(const Copy& trunk, const Bytes& value) {
    using Kind = client::Write::Kind;
    const client::Txn txn = SeenWith(trunk).ToJournal(
        {.kind = value.empty() ? Kind::kErase : Kind::kPut, .ck = "ck", .value = value});
    ++record_.counter;
    journal_.clear();
    for (const auto& [ck, written] : replication::FinalValues(txn)) {
      if (written != nullptr) {
        journal_.push_back(ItemAt(ck, record_, *written));
      }
    }
  }
  std::vector<Bytes> Sides(const Copy& trunk) const {
    std::vector<Bytes> sides;
    if (const std::optional<client::Item> shown = SeenWith(trunk).Shown()) {
      for (const client::Sibling& one : shown->siblings) {
        sides.push_back(one.value);
      }
    }
    return sides;
  }

  const Copy first_ = ItemAt("ck", {.epoch = 1, .counter = 1}, "first");
  const Copy second_ = ItemAt("ck", {.epoch = 1, .counter = 2}, "second");
  client::Dot record_{.epoch = 2, .counter = 0};
  std::vector<client::Item> journal_;
};

TEST_F(ExactItemTest, ReplacedVersionOfTheTrunkStaysHidden) {
  Change(first_, "a");
  EXPECT_THAT(Sides(second_), ::testing::ElementsAre("second", "a"));
  Change(second_, "b");
  EXPECT_THAT(Sides(first_), ::testing::ElementsAre("b"));
  EXPECT_THAT(Sides(second_), ::testing::ElementsAre("b"));
  Change(second_, "");
  EXPECT_FALSE(SeenWith(first_).Shown().has_value());
}

TEST_F(ExactItemTest, SideWithoutLocksShowsBesideOneWithLocks) {
  Change(first_, "a");
  EXPECT_THAT(Sides(std::nullopt), ::testing::ElementsAre("", "a"));
  Change(first_, "");
  EXPECT_THAT(Sides(second_), ::testing::ElementsAre("second", ""));
  EXPECT_FALSE(SeenWith(std::nullopt).Shown().has_value());
}

TEST_F(ExactItemTest, LockThatTheTrunkNeverHadLeavesNothing) {
  Change(std::nullopt, "a");
  EXPECT_THAT(Sides(std::nullopt), ::testing::ElementsAre("a"));
  Change(std::nullopt, "");
  EXPECT_TRUE(journal_.empty());
}

}  // namespace
}  // namespace kvfs::journal
