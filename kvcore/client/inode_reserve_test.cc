#include "kvcore/client/inode_reserve.h"

#include <gtest/gtest.h>

#include "tests/support/memory_local_store.h"
#include "tests/support/step_env.h"

namespace kvfs::client {
namespace {

TEST(InodeReserve, GivesEachNumberOnceWhoeverDies) {
  testing::StepEnv env;
  testing::MemoryLocalStore store;
  const auto take = [&](uint64_t count) {
    // Each time as after a crash: nothing is remembered but what is in the store.
    return *env.Await(InodeReserve(&store, &env).Take(count, env.Next()));
  };
  EXPECT_EQ(take(10).size(), 0u);
  InodeReserve reserve(&store, &env);
  ASSERT_TRUE(env.Await(reserve.PutBy({100, 125})).ok());
  EXPECT_EQ(take(10).next, 100u);
  EXPECT_EQ(take(10).next, 110u);
  EXPECT_EQ(*reserve.Left(), 5u);
  const InodeBlock last = take(10);
  EXPECT_EQ(last.next, 120u);
  EXPECT_EQ(last.end, 125u);
  EXPECT_EQ(take(10).size(), 0u);
}

TEST(InodeReserve, RolledBackStoreGetsOtherNumbers) {
  constexpr uint64_t kCount = 1 << 16;
  constexpr InodeBlock kReserve{1000, uint64_t{1} << 36};
  testing::StepEnv env;
  testing::MemoryLocalStore store;
  InodeReserve reserve(&store, &env);
  std::vector<InodeBlock> taken;
  for (int rollback = 0; rollback < 10; ++rollback) {
    ASSERT_TRUE(env.Await(reserve.PutBy(kReserve)).ok());
    const InodeBlock block = *env.Await(reserve.Take(kCount, env.Next()));
    EXPECT_EQ(block.size(), kCount);
    EXPECT_GE(block.next, kReserve.next);
    EXPECT_EQ(*reserve.Left(), kReserve.end - block.end);
    for (const InodeBlock& earlier : taken) {
      EXPECT_TRUE(block.end <= earlier.next || earlier.end <= block.next);
    }
    taken.push_back(block);
  }
}

}  // namespace
}  // namespace kvfs::client
