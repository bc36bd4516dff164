#include "tools/page/command_table.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvfs::tools {
namespace {

TEST(PageCommand, PathStaysOneWord) {
  const auto command = PageCommandFor(
      {.name = "restore", .path = "/f/a --to=VALUE", .value = "2026-03-01T13:00:05.250Z"});
  ASSERT_TRUE(command.ok());
  EXPECT_THAT(command->arguments, testing::ElementsAre("rewind", "/f/a --to=VALUE", "--json",
                                                       "--at=2026-03-01T13:00:05.250Z"));
  EXPECT_TRUE(command->makes_changes);
}

TEST(PageCommand, ValueCannotBecomeAnOption) {
  EXPECT_TRUE(PageCommandFor({.name = "remove", .path = "/f", .value = "2"}).ok());
  for (const char* value : {"", "--all", "2 --all", "/f"}) {
    EXPECT_FALSE(PageCommandFor({.name = "remove", .path = "/f", .value = value}).ok()) << value;
  }
}

TEST(PageCommand, DryRunNeedsACommandThatHasOne) {
  const auto keep = PageCommandFor({.name = "keep", .path = "/f/a", .is_dry_run = true});
  ASSERT_TRUE(keep.ok());
  EXPECT_EQ(keep->arguments.back(), "--dry-run");
  EXPECT_FALSE(keep->makes_changes);
  EXPECT_FALSE(PageCommandFor({.name = "evict", .path = "/f/a", .is_dry_run = true}).ok());
}

}  // namespace
}  // namespace kvfs::tools
