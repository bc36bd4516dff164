#include "tools/common/cli/terminal.h"

#include <gtest/gtest.h>

namespace kvfs::tools {
namespace {

TEST(Terminal, StatesWarningsAndHeadsAreMarked) {
  EXPECT_EQ(Coloured("NODE  ST  ZONE\n   1  UN  a\n  12  DN  b\n"),
            "\033[1mNODE  ST  ZONE\033[0m\n   1  \033[32mUN\033[0m  a\n"
            "  12  \033[1;31mDN\033[0m  b\n");
  EXPECT_EQ(Coloured("WARNING: node 3 is away"), "\033[1;31mWARNING:\033[0m node 3 is away");
  EXPECT_EQ(Coloured("all replicas are in sync\n"), "all replicas are in sync\n");
  EXPECT_EQ(Coloured("1  file  UN\n"), "1  file  UN\n");
}

TEST(Terminal, NamesCannotActOnIt) {
  EXPECT_EQ(Coloured("a\033]0;title\007b\n"), "a\\x1b]0;title\\x07b\n");
  EXPECT_EQ(Coloured("\xc3\xa4\n"), "\xc3\xa4\n");
}

TEST(Terminal, NewlineInANameCannotStartAMessage) {
  testing::internal::CaptureStderr();
  PrintLine(stderr, "removed %s, %d", "a\nb\033", 7);
  PrintError("kvfs", "in use by\n  sh\nkvfs: \033");
  EXPECT_EQ(testing::internal::GetCapturedStderr(),
            "removed a\\nb\\x1b, 7\nkvfs: in use by\n  sh\n  kvfs: \\x1b\n");
}

TEST(Terminal, ProgressHasRateAndRest) {
  EXPECT_EQ(ProgressText(25, 100, 50u << 20, 10), "25 %, 5.0 MiB/s, 31 s left");
  EXPECT_EQ(ProgressText(1, 100, 50u << 20, 10), "1 %, 5.0 MiB/s, 17 min left");
  EXPECT_EQ(ProgressText(1, 1000, 50u << 20, 60), "0 %, 853 KiB/s, 17 h left");
  EXPECT_EQ(ProgressText(0, 100, 0, 0), "0 %, 0 B/s");
  EXPECT_EQ(ProgressText(0, 0, 1024, 1), "1.0 KiB/s");
}

}  // namespace
}  // namespace kvfs::tools
