#include "fs/files/space_budget.h"

#include <gtest/gtest.h>

#include "kvcore/api/forwarding_client.h"
#include "tests/support/local_fs_store.h"
#include "tests/support/units.h"

namespace kvfs::fs {
namespace {

class Disk final : public client::ForwardingClient, public client::LocalDisk {
 public:
  explicit Disk(client::Client* client) : ForwardingClient(client) {}
  Task<Result<client::SpaceInfo>> Space() override {
    ++questions;
    co_return client::SpaceInfo{.total_bytes = 1000 * kMiB, .available_bytes = available};
  }
  client::Capabilities capabilities() override {
    client::Capabilities offered = ForwardingClient::capabilities();
    offered.local_disk = this;
    return offered;
  }
  Task<void> Reclaim(uint64_t /*bytes*/) override {
    available += std::exchange(garbage, 0);
    co_return;
  }

  uint64_t garbage = 0;
  uint64_t available = 1000 * kMiB;
  int questions = 0;
};

const std::atomic<int64_t> kNoneRewritten{0};

TEST(SpaceBudget, WhatItTakesFitsThoughADiskFillsInNoTime) {
  constexpr uint64_t kStored = kMiB + 8192;  // with records and references
  testing::LocalFsStore store;
  Disk disk(store.client());
  const std::atomic<int64_t> buffered{0};
  SpaceBudget budget(&disk, store.env().clock, &buffered, &kNoneRewritten);
  while (store.Await(budget.Take(kMiB)).ok()) {
    ASSERT_GE(disk.available, kStored);
    disk.available -= kStored;
  }
  EXPECT_LT(disk.available, 2 * kMiB);
  EXPECT_LT(disk.questions, 20);
}

TEST(SpaceBudget, WaitsForGarbageBeforeItRefuses) {
  testing::LocalFsStore store;
  Disk disk(store.client());
  disk.garbage = std::exchange(disk.available, 0);
  const std::atomic<int64_t> buffered{0};
  SpaceBudget budget(&disk, store.env().clock, &buffered, &kNoneRewritten);
  EXPECT_TRUE(store.Await(budget.Take(kMiB)).ok());
}

TEST(SpaceBudget, AsksAgainIfOthersTakeTheRoomThatWasMade) {
  testing::LocalFsStore store;
  Disk disk(store.client());
  disk.available = 0;
  const std::atomic<int64_t> buffered{0};
  SpaceBudget budget(&disk, store.env().clock, &buffered, &kNoneRewritten);
  int rounds = 0;
  budget.SetRoomMaker([&](uint64_t bytes) -> Task<bool> {
    disk.available = ++rounds < 5 ? 0 : bytes;
    co_return true;
  });
  EXPECT_TRUE(store.Await(budget.Take(kMiB)).ok());
}

}  // namespace
}  // namespace kvfs::fs
