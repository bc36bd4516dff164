#include "fs/model/sqlite_format.h"

#include <gtest/gtest.h>

namespace kvfs::fs::sqlite {
namespace {

TEST(SqliteFormat, CompanionsAreNamedAfterTheDatabase) {
  const CompanionName index = ParseCompanion("a-wal-shm").value_or(CompanionName{});
  EXPECT_EQ(index.database, "a-wal");
  EXPECT_EQ(index.kind, Companion::kWalIndex);
  EXPECT_FALSE(ParseCompanion("-wal").has_value());
  EXPECT_FALSE(ParseCompanion("a.db").has_value());
}

TEST(SqliteFormat, JournalEndsWithThePathOfItsSuperJournal) {
  const Bytes trailer("\0\0\0\4sum.\xd9\xd5\x05\xf9\x20\xa1\x63\xd7", 16);
  EXPECT_EQ(SuperJournalOf("pages/a/b" + trailer), "/a/b");
  EXPECT_EQ(SuperJournalOf("a/b" + trailer), "");
  EXPECT_EQ(SuperJournalOf("/a/b" + trailer + "page"), "");
  EXPECT_EQ(SuperJournalOf(trailer.substr(8)), "");
}

TEST(SqliteFormat, FramesAreFoundByThePageSize) {
  Bytes header(kWalHeaderBytes, '\0');
  header[10] = 0x10;
  EXPECT_EQ(FrameEndingAt(header, 32 + 2 * 4120), 32 + 4120U);
  EXPECT_EQ(FrameEndingAt(header, 8192), std::nullopt);
  EXPECT_EQ(FrameEndingAt(header, 32), std::nullopt);
  EXPECT_EQ(FrameEndingAt("", 32 + 4120), std::nullopt);
}

}  // namespace
}  // namespace kvfs::fs::sqlite
