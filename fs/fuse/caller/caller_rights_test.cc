#include "fs/fuse/caller/caller_rights.h"

#include <gtest/gtest.h>
#include <unistd.h>

namespace kvfs::fs {
namespace {

TEST(CallerRights, AreKnownOnlyForTheUserThatProcShows) {
  const auto own = ReadCallerRights({.uid = geteuid(), .pid = getpid()}, {});
  EXPECT_TRUE(own.has_value() && !own->is_mapped);
  EXPECT_FALSE(ReadCallerRights({.uid = geteuid() + 1, .pid = getpid()}, {}).has_value());
  EXPECT_FALSE(ReadCallerRights({.uid = geteuid(), .pid = 0}, {}).has_value());
}

}  // namespace
}  // namespace kvfs::fs
