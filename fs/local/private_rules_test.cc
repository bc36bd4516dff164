#include "fs/local/private_rules.h"

#include <fcntl.h>
#include <gtest/gtest.h>

namespace kvfs::fs {
namespace {

using NameList = std::vector<Bytes>;

TEST(PrivateRules, EditorFilesLeadToTheirOriginals) {
  EXPECT_EQ(OriginalsOfEditorFile(".key.swp"), NameList({"key", ".key"}));
  EXPECT_EQ(OriginalsOfEditorFile(".a.pem.kate-swp"), NameList({"a.pem", ".a.pem"}));
  EXPECT_EQ(OriginalsOfEditorFile(".env~"), NameList({".env"}));
  EXPECT_EQ(OriginalsOfEditorFile(".env.~12~"), NameList({".env"}));
  EXPECT_EQ(OriginalsOfEditorFile("key.~a~"), NameList({"key.~a"}));
  EXPECT_EQ(OriginalsOfEditorFile("#key#"), NameList({"key"}));
  for (const ByteView name : {"key", "film.swf", ".swp", "..swp", "~", ".~", "..~", "#", "##"}) {
    EXPECT_EQ(OriginalsOfEditorFile(name), NameList()) << name;
  }
}

TEST(PrivateRules, TemporaryNamesLeadToTheirTargets) {
  EXPECT_EQ(TargetsOfTemporary(".key.a1B2c3"), NameList({"key", ".key"}));
  EXPECT_EQ(TargetsOfTemporary("a.pem.0ZK9Q2"), NameList({"a.pem"}));
  EXPECT_EQ(TargetsOfTemporary("key.tmp"), NameList({"key"}));
  for (const ByteView name : {"sedAbC123", "key.12345", "key.12-456", ".abcdef", "..abcdef"}) {
    EXPECT_EQ(TargetsOfTemporary(name), NameList()) << name;
  }
}

bool IsHeldBesideLocalFile(ByteView name, uint32_t mode, int flags) {
  return MayBecomeLocal({.name = name, .mode = mode, .flags = flags, .is_beside_local_file = true});
}

TEST(PrivateRules, FilesOfMkstempAreHeld) {
  for (const ByteView name : {"sedkY5hmm", "XXKXcpKN", "tmp.CqjE2RauYV", "tmpa_1b2c3d.json"}) {
    EXPECT_TRUE(IsHeldBesideLocalFile(name, 0600, O_RDWR | O_EXCL)) << name;
    EXPECT_FALSE(MayBecomeLocal({.name = name, .mode = 0600, .flags = O_RDWR | O_EXCL})) << name;
  }
}

TEST(PrivateRules, FilesThatAreCalledTemporaryAreHeld) {
  for (const ByteView name : {"a.tmp", "a.tmp.123", "a.new", "new", ".goutputstream-0ZK9Q2"}) {
    EXPECT_TRUE(IsHeldBesideLocalFile(name, 0644, O_WRONLY | O_EXCL)) << name;
    EXPECT_FALSE(IsHeldBesideLocalFile(name, 0644, O_WRONLY)) << name;
    EXPECT_FALSE(IsHeldBesideLocalFile(name, 0644, O_WRONLY | O_EXCL | O_APPEND)) << name;
  }
}

TEST(PrivateRules, OrdinaryFilesAreNotHeld) {
  for (const ByteView name : {"Makefile", "template.txt", "temp.csv", "tmpfiles.conf", "news"}) {
    EXPECT_FALSE(IsHeldBesideLocalFile(name, 0600, O_WRONLY | O_EXCL)) << name;
    EXPECT_FALSE(IsHeldBesideLocalFile(name, 0644, O_RDWR | O_EXCL)) << name;
  }
  EXPECT_FALSE(IsHeldBesideLocalFile(".notes.swp", 0600, O_RDWR | O_EXCL));
}

TEST(PrivateRules, NextVersionIsHeldButACopiedNamesakeIsNot) {
  const auto is_held = [](ByteView name, int access) {
    return MayBecomeLocal(
        {.name = name, .mode = 0644, .flags = access | O_EXCL, .has_local_target = true});
  };
  EXPECT_TRUE(is_held(".env.0ZK9Q2", O_RDWR));
  EXPECT_TRUE(is_held(".env.tmp", O_WRONLY));
  EXPECT_FALSE(is_held(".env.sample", O_WRONLY));
}

TEST(PrivateHold, EndsOnlyWhenAClosedFileHasHadTimeForItsRename) {
  EXPECT_EQ(PrivateHold().EndMicros(), std::nullopt);
  const PrivateHold closed{.has_writer = false, .closed_micros = 7};
  EXPECT_EQ(closed.EndMicros(), 7 + PrivateHold::kRenameMicros);
}

}  // namespace
}  // namespace kvfs::fs
