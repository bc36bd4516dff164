#include "transport/paths.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvfs::transport {
namespace {

constexpr char kNear[] = "192.168.1.7:7101";
constexpr char kOtherNear[] = "192.168.1.8:7101";
constexpr char kFar[] = "10.8.0.2:7101";
constexpr char kThrough[] = "127.0.0.2:12345";

bool Moves(const std::string& candidate, const LinkState& link, bool is_doubtful = false) {
  return IsBetter(candidate, link, {{.own_address = 0xc0a80102, .mask = 0xffffff00}}, is_doubtful);
}

TEST(Paths, WorkingLinkMovesOnlyNearer) {
  EXPECT_TRUE(Moves(kFar, {.endpoint = kThrough}));
  EXPECT_TRUE(Moves(kNear, {.dialled = {kNear}, .endpoint = kFar}));
  EXPECT_FALSE(Moves(kOtherNear, {.endpoint = kNear}));
  EXPECT_FALSE(Moves(kFar, {.endpoint = kNear}));
  EXPECT_FALSE(Moves(kThrough, {.endpoint = kFar}));
}

TEST(Paths, DoubtfulLinkMovesToAnEqualPathButNotFarther) {
  EXPECT_TRUE(Moves(kOtherNear, {.endpoint = kNear}, true));
  EXPECT_FALSE(Moves(kNear, {.endpoint = kNear}, true));
  EXPECT_FALSE(Moves(kFar, {.endpoint = kNear}, true));
}

TEST(Paths, LinkInATunnelMovesToAnotherSlotThatAnswers) {
  EXPECT_TRUE(Moves("127.0.0.2:23456", {.endpoint = kThrough}));
  EXPECT_FALSE(Moves(kThrough, {.endpoint = kThrough}));
}

TEST(Paths, TunnelIsTriedAfterAChangeAndThenOnceAnHour) {
  constexpr uint64_t kRoundsPerDay = uint64_t{24} * 60;
  int tries = 0;
  for (uint64_t round = 0; round < kRoundsPerDay; ++round) {
    EXPECT_TRUE(round >= 7 || TriesTunnelIn(round));
    tries += TriesTunnelIn(round) ? 1 : 0;
  }
  EXPECT_EQ(tries, 7 + 23);
}

TEST(Paths, LinkThatIsDownTriesWhatItDoesNotDialItself) {
  EXPECT_TRUE(Moves(kThrough, {.dialled = {kFar}}));
  EXPECT_FALSE(Moves(kFar, {.dialled = {kFar}}));
  EXPECT_FALSE(Moves(kFar, {.is_visiting = true}));
  EXPECT_TRUE(Moves(kNear, {.is_visiting = true}));
}

TEST(Paths, ToldAddressesAreNumericRemoteAndFew) {
  const AddressNews news = DecodeAddresses(EncodeAddresses(
      {.wants_reply = true,
       .addresses = {kNear, "host:1", kThrough, "0.0.0.0:1", "10.0.0.1:x;y", "[fd00::1]:7"}}));
  EXPECT_TRUE(news.wants_reply);
  EXPECT_THAT(news.addresses, ::testing::ElementsAre(kNear, "[fd00::1]:7"));
  const Bytes many = EncodeAddresses({.addresses = std::vector<std::string>(99, kFar)});
  EXPECT_EQ(DecodeAddresses(many).addresses.size(), kMaxToldAddresses);
  EXPECT_TRUE(DecodeAddresses("").addresses.empty());
}

TEST(Beacon, HoldsOnlyForItsKeyAndSource) {
  const PublicKey key{1};
  const Bytes beacon = EncodeBeacon(key, Bytes(kBeaconNonceBytes, 'n'), 5, 7101);
  EXPECT_EQ(DecodeBeacon(key, beacon, 5), 7101);
  EXPECT_EQ(DecodeBeacon(key, beacon, 6), std::nullopt);
  EXPECT_EQ(DecodeBeacon(PublicKey{2}, beacon, 5), std::nullopt);
  EXPECT_EQ(DecodeBeacon(key, beacon.substr(1), 5), std::nullopt);
  for (size_t i = 0; i < beacon.size(); ++i) {
    Bytes changed = beacon;
    changed[i] = static_cast<char>(~changed[i]);
    EXPECT_EQ(DecodeBeacon(key, changed, 5), std::nullopt) << i;
  }
}

TEST(Beacon, HasNoConstantByte) {
  const Bytes first = EncodeBeacon(PublicKey{1}, Bytes(kBeaconNonceBytes, 'a'), 5, 7101);
  const Bytes second = EncodeBeacon(PublicKey{1}, Bytes(kBeaconNonceBytes, 'b'), 5, 7101);
  for (size_t i = 0; i < kBeaconBytes; ++i) {
    EXPECT_NE(first[i], second[i]) << i;
  }
}

}  // namespace
}  // namespace kvfs::transport
