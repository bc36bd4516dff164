#include "kvcore/client/cache/watcher.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "tests/support/step_env.h"

namespace kvfs::client {
namespace {

using env::NodeId;

constexpr uint32_t kPartitionBits = 3;

// Answers inline, but for a node that is away.
class Nodes final : public replication::Peers {
 public:
  Task<Result<Bytes>> Call(NodeId to, replication::Method, Bytes, int64_t) override {
    ++asked;
    if (to == away) {
      co_return Status::Unavailable("away");
    }
    co_return Bytes();
  }

  int asked = 0;
  NodeId away = 0;
};

class WatcherTest : public ::testing::Test {
 protected:
  WatcherTest() {
    env_.Advance(1);  // 0 is never
    watcher_.SetListener([this](const std::vector<Change>& changes) {
      told_.insert(told_.end(), changes.begin(), changes.end());
    });
  }
  ~WatcherTest() override { env_.Await(Closed()); }
  Task<bool> Closed() {
    co_await watcher_.Close();
    co_return true;
  }
  Task<bool> Slept(int64_t micros) {
    co_await env::SleepFor(&env_, micros);
    co_return true;
  }
  size_t ToldOf(const Bytes& pk) const {
    return static_cast<size_t>(std::count_if(told_.begin(), told_.end(), [&](const auto& change) {
      return change.pk == pk && change.cks.empty();
    }));
  }

  testing::StepEnv env_;
  Nodes nodes_;
  Watcher watcher_{WatcherOptions(),
                   kPartitionBits,
                   7,
                   {.nodes =
                        [] {
                          return std::vector<NodeId>{1, 2, 3};
                        },
                    .peers = &nodes_,
                    .clock = &env_,
                    .scheduler = &env_}};
  std::vector<Change> told_;
};

TEST_F(WatcherTest, WhatWasUsedBeforeTheNodesTellCountsAsChangedOnce) {
  watcher_.Used("pk");
  env_.Await(Slept(100'000));
  EXPECT_EQ(ToldOf("pk"), 1u);
  watcher_.Used("pk");
  env_.Await(Slept(30'000'000));
  EXPECT_EQ(ToldOf("pk"), 1u);
  EXPECT_EQ(told_.size(), 1u);
}

TEST_F(WatcherTest, ANodeThatIsAwayHoldsNothingUpAndLeavesEverythingOpen) {
  nodes_.away = 2;
  watcher_.Used("pk");
  env_.Await(Slept(100'000));
  EXPECT_EQ(ToldOf("pk"), 1u);
  EXPECT_EQ(ToldOf(""), 0u);
  nodes_.away = 0;
  env_.Await(Slept(15'000'000));
  EXPECT_EQ(ToldOf(""), 1u);  // what it has done since it is back
}

TEST_F(WatcherTest, EverythingCountsAsChangedAfterASuspend) {
  watcher_.Used("pk");
  env_.Advance(100'000);
  ASSERT_EQ(ToldOf(""), 0u);
  env_.Suspend(40'000'000);  // the nodes have dropped the watch; the partition still counts as used
  env_.Advance(100'000);
  EXPECT_GE(ToldOf(""), 1u);
}

TEST_F(WatcherTest, OfTooManyKeysAllCountAsChanged) {
  for (size_t i = 0; i <= WatcherOptions().max_unsure; ++i) {
    watcher_.Used("pk" + std::to_string(i));
  }
  env_.Await(Slept(100'000));
  EXPECT_GE(ToldOf(""), 1u);
}

}  // namespace
}  // namespace kvfs::client
