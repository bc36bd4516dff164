#include "fs/vfs/local/private_rules.h"

#include <gtest/gtest.h>

namespace kvfs::fs {
namespace {

using NameList = std::vector<Bytes>;

TEST(PrivateRules, EditorFilesLeadToTheirOriginals) {
  EXPECT_EQ(OriginalsOfEditorFile(".key.swp"), NameList({"key", ".key"}));
  EXPECT_EQ(OriginalsOfEditorFile(".a.pem.kate-swp"), NameList({"a.pem", ".a.pem"}));
  EXPECT_EQ(OriginalsOfEditorFile(".env~"), NameList({".env"}));
  EXPECT_EQ(OriginalsOfEditorFile("#key#"), NameList({"key"}));
  for (const ByteView name : {"key", "film.swf", ".swp", "..swp", "~", ".~", "..~", "#", "##"}) {
    EXPECT_EQ(OriginalsOfEditorFile(name), NameList()) << name;
  }
}

TEST(PrivateRules, TemporaryNamesLeadToTheirTargets) {
  EXPECT_EQ(TargetsOfTemporary(".key.a1B2c3"), NameList({"key", ".key"}));
  EXPECT_EQ(TargetsOfTemporary("a.pem.0ZK9Q2"), NameList({"a.pem"}));
  for (const ByteView name : {"sedAbC123", "key.12345", "key.12-456", ".abcdef", "..abcdef"}) {
    EXPECT_EQ(TargetsOfTemporary(name), NameList()) << name;
  }
}

TEST(PrivateHold, ClosedFileWaitsForItsRenameEvenIfItIsWanted) {
  const PrivateHold hold{.has_writer = false, .closed_micros = 7, .wanted_micros = 0};
  EXPECT_EQ(hold.EndMicros(), 7 + PrivateHold::kRenameMicros);
}

TEST(PrivateHold, OpenFileIsSharedWhenItRestsIsWantedOrIsLarge) {
  PrivateHold hold{.grown_micros = 7};
  EXPECT_EQ(hold.EndMicros(), 7 + PrivateHold::kRestMicros);
  hold.wanted_micros = 9;
  EXPECT_EQ(hold.EndMicros(), 9);
  hold.size = PrivateHold::kMaxOrdinaryBytes + 1;
  EXPECT_EQ(hold.EndMicros(), 0);
  hold.is_owner_only = true;
  EXPECT_EQ(hold.EndMicros(), std::nullopt);
}

}  // namespace
}  // namespace kvfs::fs
