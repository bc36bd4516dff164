#include "fs/local/ignore_rules.h"

#include <gtest/gtest.h>

#include "fs/local/rename_rules.h"

namespace kvfs::fs {
namespace {

TEST(IgnoreRules, InnerListIsRelativeToItsDirectory) {
  const IgnoreRules rules = IgnoreRules().WithList("/p/q", ParseIgnoreList("/top\nsub/x\n*.o"));
  EXPECT_EQ(rules.ReasonFor("/p/q/top", false), "line 1 of p/q/.kvfsignore (/top)");
  EXPECT_TRUE(rules.Lists("/p/q/sub/x", false));
  EXPECT_TRUE(rules.Lists("/p/q/sub/a.o", false));
  EXPECT_FALSE(rules.Lists("/p/q/sub/top", false));
}

TEST(IgnoreRules, ExceptionUndoesOnlyItsOwnList) {
  const IgnoreRules rules = IgnoreRules()
                                .WithList("", ParseIgnoreList("*.key\n!*.log"))
                                .WithList("/p", ParseIgnoreList("*\n!*.key\n!*.txt"));
  EXPECT_EQ(rules.ReasonFor("/p/a.key", false), "line 1 of .kvfsignore (*.key)");
  EXPECT_TRUE(rules.Lists("/p/a.log", false));
  EXPECT_FALSE(rules.Lists("/p/a.txt", false));
  EXPECT_FALSE(rules.Lists("/p/.kvfsignore", false));
}

TEST(RenameRules, BackupOnlyAddsToTheName) {
  for (const ByteView name : {".env.bak", ".env~", ".env.~12~", ".env-old", ".env_bak", ".enve",
                              ".env.2027-01-10.orig"}) {
    EXPECT_TRUE(IsBackupName(".env", name)) << name;
  }
  for (const ByteView name : {".env", ".envrc", "env.bak", ".en"}) {
    EXPECT_FALSE(IsBackupName(".env", name)) << name;
  }
}

TEST(RenameRules, KnowsEachKindOfTrash) {
  for (const ByteView path :
       {"/.Trash-1000", "/.Trash/1000", "/.local/share/Trash", "/d/.Trash-0"}) {
    EXPECT_TRUE(trash::IsTrash(path)) << path;
  }
  for (const ByteView path : {"", "/.Trash", "/.trash", "/Trash/old"}) {
    EXPECT_FALSE(trash::IsTrash(path)) << path;
  }
}

}  // namespace
}  // namespace kvfs::fs
