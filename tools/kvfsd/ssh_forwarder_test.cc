#include "tools/kvfsd/ssh_forwarder.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvfs::tools {
namespace {

TEST(SshDestination, IsPassedOnUnlessItEndsWithAPort) {
  for (const char* same :
       {"vps", "me@corp@vps", "ssh://me@vps:2222", "me@fe80::1%eth0", "jump+vps", "CORP\\me@vps"}) {
    EXPECT_EQ(*ParseTunnel(same), same);
    EXPECT_THAT(SshDestination(same), ::testing::ElementsAre(same));
  }
  EXPECT_THAT(SshDestination("me@vps:2222"), ::testing::ElementsAre("-p2222", "me@vps"));
  EXPECT_THAT(SshDestination("me@[::1]:2222"), ::testing::ElementsAre("-p2222", "me@::1"));
  EXPECT_THAT(SshDestination("[::1]"), ::testing::ElementsAre("::1"));
}

}  // namespace
}  // namespace kvfs::tools
