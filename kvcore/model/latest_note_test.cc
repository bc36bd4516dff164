#include "kvcore/model/latest_note.h"

#include <gtest/gtest.h>

namespace kvfs::replication {
namespace {

constexpr PkState kBefore{{1, 1}, 300};
constexpr PkState kAfter{{2, 3}, 1};

LatestNote Sample() {
  LatestNote note;
  note.state = kBefore;
  note.changes["put"].reset();
  note.changes["gone"] = versioning::VersionedValue{{{{5, 2}, 9, false, ""}}, {{4, 1}, {5, 2}}};
  return note;
}

TEST(LatestNoteTest, IsReadBackAndRefusedWhereItIsCut) {
  const Bytes good = EncodeLatest(Sample());
  ASSERT_TRUE(DecodeLatest(good).ok());
  EXPECT_EQ(*DecodeLatest(good), Sample());
  for (size_t at = 0; at < good.size(); ++at) {
    const auto decoded = DecodeLatest(good.substr(0, at));
    EXPECT_TRUE(!decoded.ok() || decoded->changes.size() < 2) << at;
    for (int bit = 0; bit < 8; ++bit) {
      Bytes flipped = good;
      flipped[at] = static_cast<char>(flipped[at] ^ (1 << bit));
      const auto other = DecodeLatest(flipped);
      EXPECT_TRUE(!other.ok() || *other != Sample());
    }
  }
}

TEST(LatestNoteTest, GoesWithThePkWhenThatIsRenamedAndNotOtherwise) {
  const Bytes note = EncodeLatest(Sample());
  const auto renamed = RenamedLatest(note, kBefore, kAfter);
  ASSERT_TRUE(renamed.ok() && renamed->has_value());
  LatestNote expected = Sample();
  expected.state = kAfter;
  EXPECT_EQ(*DecodeLatest(**renamed), expected);
  // Written by a node that knows of no such notes: this one is of an earlier state.
  EXPECT_EQ(*RenamedLatest(note, kAfter, kAfter), std::nullopt);
  EXPECT_EQ(*RenamedLatest(std::nullopt, kBefore, kAfter), std::nullopt);
  EXPECT_FALSE(RenamedLatest("\x7f", kBefore, kAfter).ok());
}

}  // namespace
}  // namespace kvfs::replication
