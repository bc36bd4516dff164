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

}  // namespace
}  // namespace kvfs::transport
