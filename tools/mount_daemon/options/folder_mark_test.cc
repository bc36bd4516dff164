#include "tools/mount_daemon/options/folder_mark.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

namespace kvfs::tools {
namespace {

TEST(FolderMark, FormatIsStable) {
  const std::string file = ::testing::TempDir() + "kvfs_mark_" + std::to_string(getpid());
  EXPECT_EQ(*ReadTie(file), std::nullopt);
  std::ofstream(file) << "# a comment\n42\n/a path\n/with a newline\n";
  EXPECT_EQ(*ReadTie(file), (Tie{"42", "/a path\n/with a newline"}));
  ASSERT_TRUE(WriteTie(file, {"7", "/b"}).ok());
  EXPECT_EQ(*ReadTie(file), (Tie{"7", "/b"}));
  for (const char* damaged : {"", "42\n", "#\n/b\n", "#\n42\n/b"}) {
    std::ofstream(file) << damaged;
    EXPECT_EQ(ReadTie(file).status().code(), Code::kCorruption) << damaged;
  }
  std::filesystem::remove(file);
}

}  // namespace
}  // namespace kvfs::tools
