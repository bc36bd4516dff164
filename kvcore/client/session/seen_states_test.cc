#include "kvcore/client/session/seen_states.h"

#include <gtest/gtest.h>

#include <string>

namespace kvfs::client {
namespace {

constexpr replication::PkState kFirst{{1, 1}, 1}, kSecond{{1, 1}, 2}, kThird{{2, 3}, 1};

TEST(SeenStates, OnlyWhatIsOlderIsBehind) {
  SeenStates seen(10);
  EXPECT_FALSE(seen.IsBehind("pk", kFirst));
  seen.Saw("pk", kSecond);
  seen.Saw("pk", kFirst);
  EXPECT_TRUE(seen.IsBehind("pk", kFirst));
  EXPECT_FALSE(seen.IsBehind("pk", kSecond));
  EXPECT_FALSE(seen.IsBehind("pk", kThird));
  EXPECT_FALSE(seen.IsBehind("other", kFirst));
}

TEST(SeenStates, WhatIsDoubtedIsBehindUntilItIsSeenAgain) {
  SeenStates seen(10);
  seen.Saw("pk", kSecond);
  seen.Doubt("pk");
  EXPECT_TRUE(seen.IsBehind("pk", kThird));
  seen.Saw("pk", kThird);
  EXPECT_FALSE(seen.IsBehind("pk", kThird));
}

TEST(SeenStates, TheOldestAreForgotten) {
  SeenStates seen(10);
  for (int i = 0; i < 100; ++i) {
    seen.Saw(std::to_string(i), kSecond);
  }
  EXPECT_FALSE(seen.IsBehind("0", kFirst));
  for (int i = 90; i < 100; ++i) {
    EXPECT_TRUE(seen.IsBehind(std::to_string(i), kFirst)) << i;
  }
  SeenStates none(0);
  none.Saw("pk", kSecond);
  EXPECT_FALSE(none.IsBehind("pk", kFirst));
}

}  // namespace
}  // namespace kvfs::client
