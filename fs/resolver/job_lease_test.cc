#include "fs/resolver/job_lease.h"

#include <gtest/gtest.h>
#include "kvcore/api/forwarding_client.h"
#include "tests/support/local_fs_store.h"

namespace kvfs::fs {
namespace {

class OtherSession final : public client::ForwardingClient {
 public:
  explicit OtherSession(client::Client* base) : ForwardingClient(base), info_(base->info()) {
    ++info_.storage_epoch;
  }
  const client::StoreInfo& info() const override { return info_; }

 private:
  client::StoreInfo info_;
};

TEST(JobLease, PassesToAnotherMountOnlyWhenItIsNotRenewed) {
  constexpr int64_t kStepMicros = JobLease::kLeaseMillis * 750;
  testing::LocalFsStore store(1);
  OtherSession other(store.client());
  JobLease first(store.client(), store.env().clock);
  JobLease second(&other, store.env().clock);
  for (int step = 0; step < 3; ++step) {
    EXPECT_TRUE(store.Await(first.Hold()));
    store.steps().Advance(kStepMicros);
    EXPECT_FALSE(store.Await(second.Hold()));
  }
  store.steps().Advance(kStepMicros);
  EXPECT_TRUE(store.Await(second.Hold()));
  EXPECT_FALSE(store.Await(first.Hold()));
}

}  // namespace
}  // namespace kvfs::fs
