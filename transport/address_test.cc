#include "transport/address.h"

#include <gtest/gtest.h>

namespace kvfs::transport {
namespace {

TEST(ArrivesAt, SpecificAddressAcceptsOnlyItself) {
  EXPECT_TRUE(ArrivesAt("10.0.0.1:7101", "10.0.0.1:7101", {}));
  EXPECT_FALSE(ArrivesAt("10.0.0.2:7101", "10.0.0.1:7101", {"10.0.0.2:7101"}));
  EXPECT_FALSE(ArrivesAt("127.0.0.2:7101", "127.0.0.1:7101", {}));
}

TEST(ArrivesAt, WildcardAcceptsThisMachinesAddressesOnItsPort) {
  const std::vector<std::string> own{"172.17.0.1:7101", "[fd00::1]:7101"};
  for (const char* endpoint : {"172.17.0.1:7101", "[fd00::1]:7101", "127.0.1.1:7101"}) {
    EXPECT_TRUE(ArrivesAt(endpoint, "[::]:7101", own)) << endpoint;
  }
  EXPECT_FALSE(ArrivesAt("172.17.0.2:7101", "[::]:7101", own));
  EXPECT_FALSE(ArrivesAt("127.0.0.1:7102", "[::]:7101", own));
}

TEST(ArrivesAt, Ipv4WildcardAcceptsNoIpv6) {
  EXPECT_TRUE(ArrivesAt("127.0.0.1:7101", "0.0.0.0:7101", {}));
  EXPECT_FALSE(ArrivesAt("[::1]:7101", "0.0.0.0:7101", {}));
}

}  // namespace
}  // namespace kvfs::transport
