#include "fs/locks/lease.h"

#include <gtest/gtest.h>

namespace kvfs::fs {
namespace {

TEST(OwnLease, IsTrustedForHalfItsLength) {
  OwnLease lease(600);
  lease.Renew(1000, true, false);
  EXPECT_FALSE(lease.IsRenewalDue(1099));
  EXPECT_TRUE(lease.IsRenewalDue(1100));
  EXPECT_TRUE(lease.IsCurrent(1299));
  EXPECT_FALSE(lease.IsCurrent(1300));
}

TEST(OwnLease, StaysBrokenUntilTheLocksAreReleased) {
  OwnLease lease(600);
  lease.Renew(0, /*has_majority=*/false, /*holds_locks=*/true);
  lease.Renew(1, /*has_majority=*/true, /*holds_locks=*/true);
  EXPECT_TRUE(lease.is_broken());
  lease.Renew(2, /*has_majority=*/true, /*holds_locks=*/false);
  EXPECT_FALSE(lease.is_broken());
}

TEST(ObservedLeases, RunFromTheLastRenewalOrWakeUp) {
  ObservedLeases leases;
  leases.Observe({{7, {.renewals = 1, .lease_millis = 1}}}, 100);
  leases.Observe({{7, {.renewals = 1, .lease_millis = 1}}}, 200);
  EXPECT_EQ(leases.EndOf(7, 0), 1100);
  EXPECT_EQ(leases.EndOf(7, 150), 1150);
  leases.Observe({{7, {.renewals = 2, .lease_millis = 1}}}, 300);
  EXPECT_EQ(leases.EndOf(7, 0), 1300);
  EXPECT_EQ(leases.EndOf(8, 0), std::nullopt);
}

}  // namespace
}  // namespace kvfs::fs
