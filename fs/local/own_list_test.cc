#include "fs/local/own_list.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvfs::fs {
namespace {

using ::testing::HasSubstr;

OwnList OwnListOf(const Bytes& text) { return OwnList::Parse({{".stignore", text}}); }

bool IsIgnoredBy(const Bytes& text, ByteView path) {
  return OwnListOf(text).Match(path) != nullptr;
}

TEST(OwnList, FirstMatchWins) {
  EXPECT_FALSE(IsIgnoredBy("!a.key\n*.key", "/d/a.key"));
  EXPECT_TRUE(IsIgnoredBy("*.key\n!a.key", "/d/a.key"));
}

TEST(OwnList, LiteralsAroundTwoStarsShareTheirSlash) {
  EXPECT_TRUE(IsIgnoredBy("d/**/a.txt", "/d/a.txt"));
  EXPECT_FALSE(IsIgnoredBy("d/**/*.txt", "/d/a.txt"));
}

TEST(OwnList, MatchesCharactersInEitherNormalForm) {
  EXPECT_TRUE(IsIgnoredBy("?rzte", "/\u00c4rzte"));
  EXPECT_TRUE(IsIgnoredBy("(?i)\u00e4rzte", "/A\u0308rzte/x"));
  EXPECT_TRUE(IsIgnoredBy("A\u0308rzte", "/\u00c4rzte"));
  EXPECT_FALSE(IsIgnoredBy("\u00e4rzte", "/\u00c4rzte"));
}

TEST(OwnList, ReadsTextAsEditorsSaveIt) {
  EXPECT_TRUE(IsIgnoredBy("\xef\xbb\xbf  private \r\n// comment\r\n", "/private"));
}

TEST(OwnList, ExceptionsReachIntoIgnoredDirectories) {
  const OwnList list = OwnListOf("/first\n!/a/b\n!/first/x\n*");
  EXPECT_TRUE(list.MayExceptBelow("/a"));
  EXPECT_FALSE(list.MayExceptBelow("/other"));
  EXPECT_FALSE(list.MayExceptBelow("/first"));
}

TEST(OwnList, AsksForIncludedFilesAndJoinsThem) {
  ListFiles files{{".stignore", Bytes("a\n#include d/more\nc\n")}};
  EXPECT_EQ(OwnList::NextFile(files), "d/more");
  files.emplace("d/more", Bytes("b\n"));
  EXPECT_EQ(OwnList::NextFile(files), "");
  EXPECT_EQ(OwnList::Parse(files).text(), "a\nb\nc\n");
}

TEST(OwnList, ErrorNamesTheLine) {
  for (const Bytes line : {"[a", "!", "caf\xe9", "#include ../x", "#include .stignore"}) {
    EXPECT_THAT(OwnListOf("good\n" + line).error(), HasSubstr(".stignore, line 2"));
  }
}

TEST(OwnList, GoodLinesHoldBesideBadOnes) {
  for (const Bytes line : {"[a", "caf\xe9", "#include absent", "#escape=|", "a\rb"}) {
    const OwnList list = OwnListOf("before\n" + line + "\nafter\n");
    EXPECT_NE(list.error(), "") << line;
    EXPECT_TRUE(list.Match("/before") != nullptr && list.Match("/after") != nullptr) << line;
  }
  using std::string_literals::operator""s;
  for (const Bytes& text : {"\xff\xfek\0\r\0\n\0"s, "x\rk\r"s, "k\n" + Bytes(70'000, 'x')}) {
    EXPECT_NE(OwnListOf(text).error(), "");
    EXPECT_TRUE(IsIgnoredBy(text, "/k"));
  }
}

TEST(OwnList, EscapeLineChoosesTheEscapeOfItsFile) {
  EXPECT_EQ(OwnListOf("#escape=\\\n*.key").error(), "");
  EXPECT_TRUE(IsIgnoredBy("#escape=\\\n*.key", "/bank.key"));
  const OwnList list = OwnList::Parse(
      {{".stignore", Bytes("#escape = |\na|*\nb||\n#include more")}, {"more", Bytes("c|*")}});
  EXPECT_EQ(list.error(), "");
  for (const OwnList& one : {list, OwnListOf(list.text())}) {
    EXPECT_TRUE(one.Match("/a*") != nullptr && one.Match("/ax") == nullptr);
    EXPECT_TRUE(one.Match("/b|") != nullptr && one.Match("/c|x") != nullptr);
  }
  EXPECT_THAT(OwnListOf("#escape=ab").error(), HasSubstr("one character"));
}

TEST(OwnList, ManyStarsTakeNoExponentialTime) {
  Bytes line;
  for (int i = 0; i < 200; ++i) {
    line += "**a";
  }
  EXPECT_FALSE(IsIgnoredBy(line + "?a", "/" + Bytes(4000, 'a') + "bb"));
}

}  // namespace
}  // namespace kvfs::fs
