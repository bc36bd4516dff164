#include "kvcore/client/cache/known_items.h"

#include <gtest/gtest.h>

#include <random>
#include <set>

namespace kvfs::client {
namespace {

Bytes Letter(int number) { return Bytes(1, static_cast<char>('a' + number)); }

// Even letters exist. Random ranges of them become known, and every answer is checked.
TEST(KnownItems, AnswersExactlyWhatItsRangesCover) {
  constexpr int kLetters = 20;
  std::mt19937 random(1);
  for (int round = 0; round < 100; ++round) {
    KnownItems known;
    std::set<int> covered;
    for (int added = 0; added < 5; ++added) {
      const int begin = static_cast<int>(random() % kLetters);
      const int end = begin + static_cast<int>(random() % 6);
      for (int i = begin; i < end; ++i) {
        covered.insert(i);
        if (i % 2 == 0) {
          known.Put(Letter(i), Item{.ck = Letter(i)});
        }
      }
      known.MarkComplete({Letter(begin), Letter(end)});
    }
    for (int i = 0; i < kLetters; ++i) {
      const auto found = known.Find(Letter(i));
      ASSERT_EQ(found.has_value(), covered.contains(i));
      EXPECT_TRUE(!found.has_value() || found->has_value() == (i % 2 == 0));
      EXPECT_EQ(known.GapAround(Letter(i), {"a", "z"}).has_value(), !covered.contains(i));
      const auto page = known.Scan({Letter(i), Letter(i + 4)}, 2);
      ASSERT_EQ(page.has_value(),
                std::distance(covered.lower_bound(i), covered.lower_bound(i + 4)) == 4);
      if (page.has_value()) {
        EXPECT_EQ(page->items.size(), 2U);
        EXPECT_FALSE(page->more);
        EXPECT_TRUE(known.Scan({Letter(i), Letter(i + 4)}, 1)->more);
      }
    }
  }
}

TEST(KnownItems, ErasedItemOfACompleteRangeTakesNoMemory) {
  KnownItems known;
  known.MarkComplete({"a", "z"});
  const size_t before = known.bytes();
  known.Put("b", Item{.ck = "b"});
  EXPECT_GT(known.bytes(), before);
  known.Put("b", std::nullopt);
  EXPECT_EQ(known.bytes(), before);
}

}  // namespace
}  // namespace kvfs::client
