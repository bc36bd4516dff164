#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "fs/vfs/local/ignore_list.h"

namespace kvfs::fs {
namespace {

bool IsIgnored(ByteView list, const Bytes& name, bool is_directory = false) {
  const IgnoreList parsed = ParseIgnoreList(list);
  EXPECT_THAT(parsed.errors, ::testing::IsEmpty());
  return parsed.Match(name, is_directory) != nullptr;
}

TEST(IgnoreList, MatchesNamesAsGitDoes) {
  EXPECT_TRUE(IsIgnored("*.sw[a-p]", ".notes.swp"));
  EXPECT_TRUE(IsIgnored("**/target/", "target", true));
  EXPECT_FALSE(IsIgnored("target/", "target"));
  EXPECT_FALSE(IsIgnored("target", "Target"));
  EXPECT_FALSE(IsIgnored("*.log\n!keep.log", "keep.log"));
  EXPECT_TRUE(IsIgnored("!keep.log\n*.log", "keep.log"));
  EXPECT_TRUE(IsIgnored("\\#*#", "#notes#"));
  EXPECT_FALSE(IsIgnored("#*#", "#notes#"));
  EXPECT_TRUE(IsIgnored("a\\  ", "a "));
  EXPECT_FALSE(IsIgnored("*", ".kvfsignore"));
}

TEST(IgnoreList, ReadsFilesAsPeopleSaveThem) {
  for (const ByteView text : {"out/", "\xef\xbb\xbfout/\r\nx\r\n", "x\rout/\r", "\t out/ \n",
                              "# it/is\n\nout/  # built\n", "out/\xc2\xa0"}) {
    EXPECT_TRUE(IsIgnored(text, "out", true)) << text;
  }
}

TEST(IgnoreList, ReportsWhatItDoesNotUse) {
  for (const char* line :
       {"/build", "web/out", "a/**/b", "out/*", "!src/x", "[ab", "out\\", "/", "!"}) {
    const IgnoreList list = ParseIgnoreList(std::string("good\r\n\r\n") + line);
    EXPECT_EQ(list.patterns.size(), 1U) << line;
    EXPECT_THAT(list.errors, ::testing::ElementsAre(::testing::StartsWith("line 3 (")));
  }
  EXPECT_THAT(ParseIgnoreList(ByteView("\xff\xfex\0", 4)).errors.at(0),
              ::testing::HasSubstr("UTF-16"));
  EXPECT_THAT(ParseIgnoreList(Bytes(70'000, 'x')).errors.at(0), ::testing::HasSubstr("64 KiB"));
}

}  // namespace
}  // namespace kvfs::fs
