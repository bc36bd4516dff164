#include "fs/model/appended_lines.h"

#include <gtest/gtest.h>

namespace kvfs::fs::appended_lines {
namespace {

pb::Inode Appended(pb::Inode record, uint64_t machine, uint64_t bytes) {
  Count(machine, bytes, &record);
  record.set_size(record.size() + bytes);
  return record;
}

TEST(AppendedLines, WriterThatGoesOnAddsOnlyItsNewBytes) {
  const pb::Inode one = Appended({}, 1, 10);
  const pb::Inode two = Appended({}, 2, 20);
  ASSERT_TRUE(HaveSameBase(one, two));
  const pb::Appends joined = Join(one.appends(), two.appends()).value_or(pb::Appends());
  const pb::Appends later = Appended(two, 2, 5).appends();
  EXPECT_EQ(MissingBytes(joined, later), 5U);
  EXPECT_TRUE(Join(joined, later).has_value());
  EXPECT_FALSE(Join(later, joined).has_value()) << "the missing bytes are not at the end";
}

TEST(AppendedLines, OneWriterTooManyStartsANewBase) {
  pb::Inode record;
  for (int machine = 0; machine < kMaxWriters; ++machine) {
    record = Appended(record, machine, 1);
  }
  EXPECT_TRUE(HaveSameBase(record, Appended(record, 0, 1)));
  EXPECT_FALSE(HaveSameBase(record, Appended(record, kMaxWriters, 1)));
}

TEST(AppendedLines, TextMayHaveCrlfTabsColoursAndAnyEncoding) {
  EXPECT_TRUE(AreLines("\xef\xbb\xbf one\t\x1b[0m \xe9\r\n"));
  EXPECT_FALSE(AreLines("unfinished"));
  EXPECT_FALSE(AreLines(ByteView("\0\n", 2)));
}

}  // namespace
}  // namespace kvfs::fs::appended_lines
