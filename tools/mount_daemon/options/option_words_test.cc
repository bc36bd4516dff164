#include "tools/mount_daemon/options/option_words.h"

#include <gtest/gtest.h>

namespace kvfs::tools {
namespace {

TEST(OptionWords, AnyValueSurvivesAListAndALine) {
  for (const std::string value : {"", "a", " a b ", "a,b", "#", "\"", "\",\"", "'a'", "\xff="}) {
    const std::vector<std::string> words{"ro", "x=" + value, "y=" + value};
    EXPECT_EQ(SplitOptionList(JoinOptionList(words)), words);
    EXPECT_EQ(*ParseOptionLine(QuoteOption(words[1])), words[1]);
  }
}

TEST(OptionWords, QuotesOfAShellCommandStay) {
  EXPECT_EQ(SplitOptionList(R"(c="a b" "c",d=cat "e",f="g)"),
            (std::vector<std::string>{R"(c="a b" "c")", R"(d=cat "e")", R"(f="g)"}));
}

TEST(OptionWords, LinesAreReadAsPeopleTypeThem) {
  for (const char* line : {"t = 7 # it's", "\tt=\"7\"", "t = '7'  # \"", "\xef\xbb\xbft='7'"}) {
    EXPECT_EQ(*ParseOptionLine(line), "t=7") << line;
  }
  for (const char* line : {"t=\"7", "t='7' 8", "t=7,ro", "t=\u201c7\u201d"}) {
    EXPECT_FALSE(ParseOptionLine(line).ok()) << line;
  }
}

}  // namespace
}  // namespace kvfs::tools
