#include "transport/link_watch.h"

#include <gtest/gtest.h>

#include <string_view>

namespace kvfs::transport {
namespace {

// One letter for each second: s sends, h sends and hears, n hears over a new connection, . is idle.
// Returns the actions: R for a redial, N for the next address.
std::string Play(LinkWatch* watch, std::string_view seconds, bool is_connected,
                 size_t addresses = 1) {
  std::string actions;
  for (const char second : seconds) {
    if (second == 's' || second == 'h') {
      watch->OnSent();
    }
    if (second == 'h' || second == 'n') {
      watch->OnHeard(second == 'n');
    }
    actions += ".RN"[static_cast<size_t>(watch->Tick(is_connected, addresses))];
  }
  return actions;
}

TEST(LinkWatch, RedialsAfterFourSecondsWithoutAnswer) {
  LinkWatch watch;
  EXPECT_EQ(Play(&watch, ".sssss", true), "....R.");
}

TEST(LinkWatch, KeepsConnectionThatIsAnsweredOrIdle) {
  LinkWatch watch;
  EXPECT_EQ(Play(&watch, "hhshshhs........", true), "................");
}

TEST(LinkWatch, RedialsWhenSilentPeerReturnsOverNewConnection) {
  LinkWatch watch;
  EXPECT_EQ(Play(&watch, ".ssnn", true), "...R.");
}

TEST(LinkWatch, KeepsConnectionThatWasMadeDuringTheSilence) {
  LinkWatch watch;
  EXPECT_EQ(Play(&watch, "sss", false), "...");
  EXPECT_EQ(Play(&watch, "nh", true), "..");
}

TEST(LinkWatch, TriesEachAddressBrieflyAndThenPatiently) {
  LinkWatch watch;
  EXPECT_EQ(Play(&watch, "ssssssssss", false, 2), ".N.N.....N");
}

TEST(LinkWatch, LeavesUnusedLinkAlone) {
  LinkWatch watch;
  EXPECT_EQ(Play(&watch, "........", false), "........");
}

bool RedialsWithinAMinute(LaneWatch* lane, bool is_control_connected, uint64_t outages) {
  bool redials = false;
  for (int tick = 0; tick < 60; ++tick) {
    redials |= lane->Tick(is_control_connected, outages);
  }
  return redials;
}

TEST(LaneWatchTest, FullLaneIsKeptUntilTheControlLaneReconnectsWithoutIt) {
  LaneWatch lane;
  lane.OnRoom(0);
  EXPECT_FALSE(RedialsWithinAMinute(&lane, true, 0));
  EXPECT_FALSE(RedialsWithinAMinute(&lane, false, 1));
  EXPECT_TRUE(RedialsWithinAMinute(&lane, true, 1));
}

}  // namespace
}  // namespace kvfs::transport
