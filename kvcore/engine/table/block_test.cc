#include <gtest/gtest.h>

#include <map>
#include <random>

#include "kvcore/base/coding.h"
#include "kvcore/engine/table/block_builder.h"
#include "kvcore/engine/table/block_reader.h"
#include "kvcore/engine/util/internal_key.h"

namespace kvfs::engine {
namespace {

using Model = std::map<Bytes, Bytes, InternalKeyLess>;

Bytes BlockKey(ByteView user_key, uint64_t sequence) {
  Bytes key;
  AppendInternalKey(user_key, sequence, EntryType::kValue, &key);
  return key;
}

Model RandomBlockModel(std::mt19937_64* random, size_t entries) {
  Model model;
  for (size_t i = 0; i < entries; ++i) {
    model[BlockKey("prefix/" + std::to_string((*random)() % 100), i + 1)] =
        Bytes((*random)() % 200, static_cast<char>('a' + i % 26));
  }
  return model;
}

Bytes BuildBlock(const Model& model, uint32_t interval) {
  BlockBuilder builder(interval);
  for (const auto& [key, value] : model) {
    builder.Add(key, value);
  }
  const size_t estimate = builder.SizeEstimate();
  const Bytes block(builder.Finish());
  EXPECT_EQ(block.size(), estimate);
  return block;
}

std::unique_ptr<BlockIterator> OpenBlock(Bytes block) {
  auto it = std::make_unique<BlockIterator>();
  block.shrink_to_fit();
  it->Reset(std::make_shared<const Bytes>(std::move(block)), {});
  return it;
}

TEST(Block, WalksAndSeeksLikeAnOrderedMap) {
  std::mt19937_64 random(5);
  for (const uint32_t interval : {1u, 2u, 16u, 1000u}) {
    for (const size_t entries : {1u, 2u, 17u, 300u}) {
      const Model model = RandomBlockModel(&random, entries);
      const auto opened = OpenBlock(BuildBlock(model, interval));
      BlockIterator& it = *opened;
      it.SeekToFirst();
      for (const auto& [key, value] : model) {
        ASSERT_TRUE(it.Valid());
        ASSERT_EQ(it.key(), key);
        ASSERT_EQ(it.value(), value);
        it.Next();
      }
      EXPECT_FALSE(it.Valid());
      it.SeekToLast();
      for (auto m = model.rbegin(); m != model.rend(); ++m) {
        ASSERT_TRUE(it.Valid());
        ASSERT_EQ(it.key(), m->first);
        ASSERT_EQ(it.value(), m->second);
        it.Prev();
      }
      EXPECT_FALSE(it.Valid());
      for (int i = 0; i < 300; ++i) {
        const Bytes target = BlockKey("prefix/" + std::to_string(random() % 110), random() % 310);
        const auto at = model.lower_bound(target);
        it.Seek(target);
        ASSERT_EQ(it.Valid(), at != model.end());
        if (it.Valid()) {
          ASSERT_EQ(it.key(), at->first);
          if (random() % 2 == 0) {
            it.Prev();
            ASSERT_EQ(it.Valid(), at != model.begin());
          }
        }
        const auto after = model.upper_bound(target);
        it.SeekForPrev(target);
        ASSERT_EQ(it.Valid(), after != model.begin());
        if (it.Valid()) {
          ASSERT_EQ(it.key(), std::prev(after)->first);
        }
      }
      EXPECT_TRUE(it.status().ok());
    }
  }
}

TEST(Block, PrefixesAreShared) {
  Model model;
  for (uint64_t i = 0; i < 100; ++i) {
    model[BlockKey(Bytes(100, 'p') + std::to_string(1000 + i), 1)] = "v";
  }
  EXPECT_LT(BuildBlock(model, 16).size(), BuildBlock(model, 1).size() / 3);
}

// Where the restart array begins, by the count at the end; negative if it does not fit.
int64_t EndOfEntries(const Bytes& block) {
  const int64_t count_at = std::ssize(block) - 4;
  return count_at < 0 ? -1 : count_at - int64_t{4} * DecodeFixed32(block.data() + count_at);
}

// Every walk over any bytes ends, and shows only well-formed keys and values that lie among the
// entries. A forward walk that stops before the last entry reports corruption.
void WalkEverywhere(const Bytes& block) {
  const auto contents = std::make_shared<const Bytes>(block);
  BlockIterator it;
  const auto value_end = [&] { return it.value().data() + it.value().size() - contents->data(); };
  const auto is_sound = [&] {
    if (!it.Valid()) {
      return it.status().ok() || it.status().code() == Code::kCorruption;
    }
    return it.status().ok() && IsInternalKey(it.key()) && it.value().data() > contents->data() &&
           value_end() <= EndOfEntries(block);
  };

  it.Reset(contents, {});
  int64_t reached = 0;
  for (it.SeekToFirst(); it.Valid(); it.Next()) {
    ASSERT_TRUE(is_sound());
    ASSERT_GT(value_end(), reached);
    reached = value_end();
  }
  ASSERT_TRUE(is_sound());
  if (EndOfEntries(block) < 0 || (reached > 0 && reached != EndOfEntries(block))) {
    ASSERT_EQ(it.status().code(), Code::kCorruption);
  }

  // An iterator that has met damage shows nothing more, so each walk starts afresh.
  it.Reset(contents, {});
  size_t steps = 0;
  for (it.SeekToLast(); it.Valid(); it.Prev()) {
    ASSERT_TRUE(is_sound());
    ASSERT_LE(++steps, block.size());
  }
  ASSERT_TRUE(is_sound());

  it.Reset(contents, {});
  const Bytes target = BlockKey("prefix/5", 7);
  it.Seek(target);
  ASSERT_TRUE(is_sound());
  ASSERT_TRUE(!it.Valid() || CompareInternalKeys(it.key(), target) >= 0);
  it.SeekForPrev(target);
  ASSERT_TRUE(is_sound());
  ASSERT_TRUE(!it.Valid() || CompareInternalKeys(it.key(), target) <= 0);
  if (it.Valid()) {
    it.Prev();
    ASSERT_TRUE(is_sound());
  }
}

TEST(Block, DamageNeverCrashes) {
  std::mt19937_64 random(6);
  for (const uint32_t interval : {1u, 4u}) {
    const Bytes block = BuildBlock(RandomBlockModel(&random, 20), interval);
    for (size_t at = 0; at < block.size(); ++at) {
      for (const int flip : {1, 2, 4, 8, 16, 32, 64, 128, 255}) {
        Bytes damaged = block;
        damaged[at] = static_cast<char>(damaged[at] ^ flip);
        ASSERT_NO_FATAL_FAILURE(WalkEverywhere(damaged)) << "byte " << at << " ^ " << flip;
      }
    }
    for (size_t size = 0; size < block.size(); ++size) {
      ASSERT_NO_FATAL_FAILURE(WalkEverywhere(block.substr(0, size))) << "cut at " << size;
    }
  }
  for (int i = 0; i < 3000; ++i) {
    Bytes bytes(random() % 100, '\0');
    for (char& c : bytes) {
      c = static_cast<char>(random() % 6);
    }
    ASSERT_NO_FATAL_FAILURE(WalkEverywhere(bytes)) << "random block " << i;
  }
}

TEST(Block, AnEmptyOneIsDamage) {
  const auto opened = OpenBlock("");
  BlockIterator& it = *opened;
  it.SeekToFirst();
  EXPECT_FALSE(it.Valid());
  EXPECT_EQ(it.status().code(), Code::kCorruption);
}

}  // namespace
}  // namespace kvfs::engine
