#include "fs/local/staged_name.h"

#include <gtest/gtest.h>

#include "fs/model/groups.h"

namespace kvfs::fs {
namespace {

constexpr ByteView kStem = ".kvfs-import-7-12-3";

TEST(StagedName, CarriesAnyFinalName) {
  for (const Bytes name : {"a.csv", "=", "!", "a=b!=", "x-wal"}) {
    const Bytes staged = FormatStagedName(kStem, {name});
    EXPECT_EQ(ParseStagedName(staged), StagedName{name});
    EXPECT_EQ(groups::MainFileOf(staged), std::nullopt);
  }
}

TEST(StagedName, LeavesOutANameThatDoesNotFit) {
  EXPECT_EQ(ParseStagedName(FormatStagedName(kStem, {Bytes(255, 'x')})), StagedName());
  EXPECT_TRUE(ParseStagedName(FormatStagedName(kStem, {Bytes(255, 'x'), true}))->stays_home);
}

TEST(StagedName, OtherNamesAreNone) {
  EXPECT_EQ(ParseStagedName("a=b="), std::nullopt);
  EXPECT_EQ(ParseStagedName(kStem), std::nullopt);
}

}  // namespace
}  // namespace kvfs::fs
