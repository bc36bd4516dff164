#include "tools/mount_daemon/rest_watch.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace kvfs::tools {
namespace {

// Returns an "x" for each period that ends in a release, given the work of each.
std::string ReleasesFor(const std::vector<uint64_t>& periods) {
  RestWatch watch;
  int64_t now = 0;
  uint64_t work = 0;
  std::string releases;
  for (const uint64_t done : periods) {
    now += RestWatch::kPeriodMicros;
    work += done;
    releases += watch.IsDue(now, work) ? "x" : "-";
    EXPECT_FALSE(watch.IsDue(now + RestWatch::kPeriodMicros - 1, work));
  }
  return releases;
}

TEST(RestWatch, ReleasesAFewTimesAfterWorkAndThenNoMore) {
  EXPECT_EQ(ReleasesFor({0, 5000, 5000, 0, 0, 0, 0, 0}), "---xxx--");
}

TEST(RestWatch, ATrickleOfRequestsCountsAsRest) {
  EXPECT_EQ(ReleasesFor({5000, 20, 20, 20, 20, 5000}), "-xxxx-");
}

TEST(RestWatch, RestBeginsWithAQuietPeriodAndEndsWithWork) {
  RestWatch watch;
  watch.IsDue(0, 5000);
  EXPECT_FALSE(watch.IsResting(5000));
  watch.IsDue(RestWatch::kPeriodMicros, 5020);
  EXPECT_TRUE(watch.IsResting(5040));
  EXPECT_FALSE(watch.IsResting(6000));
}

}  // namespace
}  // namespace kvfs::tools
