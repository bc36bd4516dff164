#include "tools/common/os/text_input.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvfs::tools {
namespace {

using ::testing::ElementsAre;

TEST(SplitLines, NumbersLinesWithAnyEnding) {
  for (const char* text :
       {"a b\n\n# no\nc", "a b\r\n\r\n# no\r\nc\r\n", "a b\r\r# no\rc\r",
        "\xef\xbb\xbf a\tb # no\n \n#\nc#no\n", "a\xc2\xa0\x62\n\n\n\xef\xbb\xbf\x63"}) {
    const auto lines = SplitLines(text);
    ASSERT_TRUE(lines.ok() && lines->size() == 2) << text;
    EXPECT_THAT((*lines)[0].words, ElementsAre("a", "b")) << text;
    EXPECT_THAT((*lines)[1].words, ElementsAre("c")) << text;
    EXPECT_EQ((*lines)[1].number, 4) << text;
  }
}

TEST(SplitLines, NamesUtf16) {
  EXPECT_THAT(SplitLines(std::string_view("\xff\xfe\x31\0", 4)).status().message(),
              ::testing::HasSubstr("UTF-16"));
}

TEST(Trim, LeavesTheInside) {
  EXPECT_EQ(Trim(" \ta b\r\n"), "a b");
  EXPECT_EQ(Trim(" \n"), "");
}

}  // namespace
}  // namespace kvfs::tools
