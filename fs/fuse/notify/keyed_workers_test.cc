#include "fs/fuse/notify/keyed_workers.h"

#include <gtest/gtest.h>

#include <chrono>
#include <future>
#include <numeric>

namespace kvfs::fs {
namespace {

TEST(KeyedWorkers, BlockedKeyDelaysOnlyItsOwnJobs) {
  KeyedWorkers workers(4);
  std::promise<void> unblock;
  std::promise<void> other_ran;
  std::atomic<bool> second_ran = false;
  workers.Post(1, [&] { unblock.get_future().wait(); });
  workers.Post(1, [&] { second_ran = true; });
  workers.Post(2, [&] { other_ran.set_value(); });
  EXPECT_EQ(other_ran.get_future().wait_for(std::chrono::seconds(30)), std::future_status::ready);
  EXPECT_FALSE(second_ran);
  unblock.set_value();
  workers.Stop();
  EXPECT_TRUE(second_ran);
}

TEST(KeyedWorkers, RunsEveryJobInOrderPerKey) {
  constexpr int kJobs = 2000;
  KeyedWorkers workers(3);
  std::vector<std::vector<int>> ran(8);
  for (int job = 0; job < kJobs; ++job) {
    for (size_t key = 0; key < ran.size(); ++key) {
      ASSERT_TRUE(workers.Post(key, [&ran, key, job] { ran[key].push_back(job); }));
    }
  }
  workers.Stop();
  std::vector<int> expected(kJobs);
  std::iota(expected.begin(), expected.end(), 0);
  for (const std::vector<int>& jobs : ran) {
    EXPECT_EQ(jobs, expected);
  }
  EXPECT_FALSE(workers.Post(0, [] {}));
}

}  // namespace
}  // namespace kvfs::fs
