#include "tools/common/cli/printable.h"

#include <gtest/gtest.h>

namespace kvfs::tools {
namespace {

TEST(Printable, KeepsOrdinaryText) {
  for (const char* text :
       {"", "a b\\c", "Gr\u00fc\u00dfe", "\u65e5\u672c", "\u05d0", "\U0001f600"}) {
    EXPECT_EQ(Printable(text), text);
  }
}

TEST(Printable, EscapesControls) {
  EXPECT_EQ(Printable("\033[2J\r\n\t\x7f"), R"(\x1b[2J\x0d\n\t\x7f)");
  EXPECT_EQ(Printable(std::string(1, '\0')), R"(\x00)");
  EXPECT_EQ(Printable("\xc2\x9b"), R"(\xc2\x9b)");
  EXPECT_EQ(Printable(std::string{'\xe2', '\x80', '\xae'}), R"(\xe2\x80\xae)");
  EXPECT_EQ(Printable(std::string{'\xe2', '\x81', '\xa6'}), R"(\xe2\x81\xa6)");
}

TEST(Printable, EscapesInvalidUtf8) {
  EXPECT_EQ(Printable("\x9b\xff"), R"(\x9b\xff)");
  EXPECT_EQ(Printable("\xe6\x97"), R"(\xe6\x97)");                  // truncated
  EXPECT_EQ(Printable("\xc3z"), R"(\xc3z)");                        // no continuation byte
  EXPECT_EQ(Printable("\xc1\x81"), R"(\xc1\x81)");                  // overlong
  EXPECT_EQ(Printable("\xed\xa0\x80"), R"(\xed\xa0\x80)");          // surrogate
  EXPECT_EQ(Printable("\xf4\x90\x80\x80"), R"(\xf4\x90\x80\x80)");  // above U+10FFFF
}

TEST(Printable, IsIdempotent) { EXPECT_EQ(Printable(Printable("\033\n")), R"(\x1b\n)"); }

TEST(PrintableLines, KeepsOnlyNewlines) { EXPECT_EQ(PrintableLines("a\r\nb\n"), "a\\x0d\nb\n"); }

}  // namespace
}  // namespace kvfs::tools
