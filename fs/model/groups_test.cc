#include "fs/model/groups.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

namespace kvfs::fs::groups {
namespace {

TEST(Groups, EachCompanionLeadsBackToItsDatabase) {
  EXPECT_THAT(CompanionsOf("data.mdb"), ::testing::IsSupersetOf({"lock.mdb", "data.mdb-wal"}));
  for (const Bytes& name : CompanionsOf("data.mdb")) {
    EXPECT_EQ(MainFileOf(name), "data.mdb");
  }
  EXPECT_EQ(MainFileOf("-wal"), std::nullopt);
}

TEST(Groups, DocumentsAreNotTakenForDatabases) {
  EXPECT_TRUE(MayBeDatabase(S_IFREG, 0));
  EXPECT_FALSE(MayBeDatabase(S_IFREG, 100));
  EXPECT_FALSE(MayBeDatabase(S_IFDIR, 4096));
  EXPECT_TRUE(IsCompanionHead("\x37\x7f\x06\x82"));
  EXPECT_FALSE(IsCompanionHead("Dear dia"));
}

TEST(Groups, DirectoryNeedsItsMarkersAndANumberedFile) {
  EXPECT_TRUE(KindOfDirectory(".git", {})->is_git);
  EXPECT_TRUE(KindOfDirectory("bare", {"HEAD", "objects", "refs"})->is_git);
  EXPECT_EQ(KindOfDirectory("db", {"CURRENT", "LOCK", "000003.log"})->markers[0], "CURRENT");
  EXPECT_EQ(KindOfDirectory("db", {"CURRENT", "LOCK", "error.log"}), nullptr);
  EXPECT_NE(KindOfDirectory("r", {"README", "config", "data", "index.7"}), nullptr);
  EXPECT_EQ(KindOfDirectory("r", {"README", "config", "data", "index.js"}), nullptr);
}

TEST(Groups, OtherFilesInTheDirectoryAreNoMembers) {
  const DirectoryKind& level = *KindOfDirectory("db", {"CURRENT", "LOCK", "000003.log"});
  EXPECT_TRUE(level.HasMember("db", "000004.ldb"));
  EXPECT_FALSE(level.HasMember("db", "error.log"));
  const DirectoryKind& git = *KindOfDirectory("/r/.git", {});
  EXPECT_TRUE(git.HasMember("/r/.git", ".env"));
  EXPECT_FALSE(git.HasMember("/r.git", ".env"));
  EXPECT_EQ(KindOfDirectory("site.git", {"index.html"}), nullptr);
}

TEST(Groups, MarkersAreMembers) {
  for (const DirectoryKind& kind : DirectoryKinds()) {
    for (const ByteView marker : kind.markers) {
      EXPECT_TRUE(kind.HasMember({}, marker)) << marker;
    }
  }
}

}  // namespace
}  // namespace kvfs::fs::groups
