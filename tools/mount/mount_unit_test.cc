#include "tools/mount/mount_unit.h"

#include <gtest/gtest.h>

namespace kvfs::tools {
namespace {

TEST(MountUnit, EscapesWhatSystemdWouldExpand) {
  const auto text =
      FormatDropIn({.program = "/k", .mountpoint = R"(/a $b%"\)", .data_directory = "/d%"});
  ASSERT_TRUE(text.ok());
  EXPECT_TRUE(text->ends_with(std::string(R"("/d%%" "/a $$b%%\"\\")") + "\n")) << *text;
  EXPECT_NE(text->find("\nAssertPathExists=/d%%/FORMAT\n"), std::string::npos);
}

TEST(MountUnit, RefusesSecretsAndLineBreaks) {
  EXPECT_FALSE(FormatDropIn({.words = {"encryption_key_command=echo 1"}}).ok());
  EXPECT_FALSE(FormatDropIn({.mountpoint = "/a\nb"}).ok());
}

}  // namespace
}  // namespace kvfs::tools
