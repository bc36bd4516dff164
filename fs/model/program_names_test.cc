#include "fs/model/program_names.h"

#include <gtest/gtest.h>

namespace kvfs::fs {
namespace {

TEST(ProgramNames, FilesLeadToTheirDatabaseAndBack) {
  EXPECT_EQ(DatabaseOf("lock.mdb", FileRole::kLmdbLock), "data.mdb");
  EXPECT_EQ(DatabaseOf("mail-lock", FileRole::kLmdbLock), "mail");
  EXPECT_EQ(DatabaseOf("/a/n.db-mj0A1B2C93D", FileRole::kSuperJournal), "/a/n.db");
  EXPECT_EQ(DatabaseOf("-lock", FileRole::kLmdbLock), std::nullopt);
  EXPECT_EQ(DatabaseOf("mail-lock", FileRole::kWal), std::nullopt);
  EXPECT_EQ(NamesBeside("data.mdb", FileRole::kLmdbLock),
            (std::vector<Bytes>{"lock.mdb", "data.mdb-lock"}));
  EXPECT_EQ(NamesBeside("n.db", FileRole::kWal), std::vector<Bytes>{"n.db-wal"});
}

TEST(ProgramNames, PatternsMatchWholeNames) {
  EXPECT_TRUE(HasRole("HEAD", FileRole::kGitState));
  EXPECT_TRUE(HasRole("sharedindex.12ab", FileRole::kGitState));
  EXPECT_FALSE(HasRole("index2", FileRole::kGitState));
  EXPECT_FALSE(HasRole("config", FileRole::kGitState));
}

}  // namespace
}  // namespace kvfs::fs
