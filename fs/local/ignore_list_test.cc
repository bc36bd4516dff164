#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "fs/local/ignore_list.h"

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

TEST(IgnoreList, MatchesPathsFromTheRoot) {
  EXPECT_TRUE(IsIgnored("/dist", "/dist"));
  EXPECT_FALSE(IsIgnored("/dist", "/web/dist"));
  EXPECT_FALSE(IsIgnored("web/dist", "/old/web/dist"));
  EXPECT_TRUE(IsIgnored("a/**/b", "/a/b"));
  EXPECT_TRUE(IsIgnored("a/**/b/c", "/a/b/b/c"));
  EXPECT_FALSE(IsIgnored("a/**", "/a", true));
  EXPECT_FALSE(IsIgnored("a/*", "/a/b/c"));
}

TEST(IgnoreList, ReadsFilesAsPeopleSaveThem) {
  for (const ByteView text :
       {"out/", "\xef\xbb\xbfout/\r\nx\r\n", "# it/is {a,b}\n\n**/out/  \n"}) {
    EXPECT_TRUE(IsIgnored(text, "out", true)) << text;
    EXPECT_THAT(ParseIgnoreList(text).errors, ::testing::IsEmpty()) << text;
  }
}

TEST(IgnoreList, ReportsLinesThatEndInACarriageReturnAlone) {
  EXPECT_THAT(ParseIgnoreList("x\rout/\r").errors.at(0), ::testing::HasSubstr("carriage return"));
}

TEST(IgnoreList, ReportsWhatItDoesNotUse) {
  for (const char* line : {"[ab", "out\\", "/", "!", "./a", "// comment"}) {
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
