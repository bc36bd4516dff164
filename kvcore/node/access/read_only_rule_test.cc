#include "kvcore/node/access/read_only_rule.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <functional>
#include <set>
#include <vector>

#include "kvcore/proto/admin.pb.h"
#include "kvcore/proto/tree.pb.h"

namespace kvfs::node::read_only {
namespace {

using enum replication::Method;
using Methods = std::set<replication::Method>;
using membership::State;

constexpr env::NodeId kWriter = 1;
constexpr env::NodeId kReader = 3;

// Tries every number, also those that no method has yet.
Methods MethodsThatPass(const std::function<bool(replication::Method)>& rule) {
  Methods passed;
  for (int number = 0; number <= UINT8_MAX; ++number) {
    if (const auto method = static_cast<replication::Method>(number); rule(method)) {
      passed.insert(method);
    }
  }
  return passed;
}

TEST(ReadOnlyRule, MemberMayRequestOnlyWhatReads) {
  EXPECT_EQ(MethodsThatPass([](auto method) { return MayRequest(method, ""); }),
            (Methods{kJournalFetch, kJournalProgress, kJournalChunk, kRead, kTreeRead, kReadChunk,
                     kChunkInfo, kSpace, kMembers, kTransfers, kAccess, kAdmin}));
}

TEST(ReadOnlyRule, ItsKeyServesNoMountAndNoAdministration) {
  EXPECT_EQ(MethodsThatPass(MayRequestAsClient), (Methods{kMembers, kChunkInfo}));
}

TEST(ReadOnlyRule, MemberIsAskedForNoDataAndNoVote) {
  EXPECT_EQ(MethodsThatPass([](auto method) { return MayBeAsked(method, ""); }),
            (Methods{kJournalProgress, kTransfers, kAccess, kAdmin}));
}

TEST(ReadOnlyRule, OfAdminRequestsOnlyTheReportPasses) {
  admin::AdminRequest report;
  report.mutable_report();
  EXPECT_TRUE(MayRequest(kAdmin, report.SerializeAsString()));
  EXPECT_TRUE(MayBeAsked(kAdmin, report.SerializeAsString()));
  std::vector<admin::AdminRequest> others(5);
  others[0].mutable_invite();
  others[1].mutable_keys();
  others[2].mutable_apply();
  others[3].mutable_relay();
  others[4].mutable_kv_put();
  for (const admin::AdminRequest& other : others) {
    EXPECT_FALSE(MayRequest(kAdmin, other.SerializeAsString()));
    EXPECT_FALSE(MayBeAsked(kAdmin, other.SerializeAsString()));
    // Of two commands in one message, the last counts.
    EXPECT_FALSE(MayRequest(kAdmin, report.SerializeAsString() + other.SerializeAsString()));
  }
  EXPECT_FALSE(MayRequest(kAdmin, "\xff"));
}

TEST(ReadOnlyRule, HistoryOfOthersIsOutOfReach) {
  replication::pb::TreeReadRequest request;
  request.add_keys()->set_pk("key");
  EXPECT_TRUE(MayRequest(kTreeRead, request.SerializeAsString()));
  request.set_history("");
  EXPECT_FALSE(MayRequest(kTreeRead, request.SerializeAsString()));
}

TEST(ReadOnlyRule, HeaderSaysNothingOfTheReceiverOrTheCluster) {
  pb::RpcHeader own;
  own.set_number(7);
  own.set_sender_life(8);
  own.set_durable_position(9);
  pb::RpcHeader header = own;
  header.set_outlived_by(100);
  header.set_witnessed_life(1);
  header.set_witnessed_position(100);
  header.set_layout_number(100);
  header.set_layout_hash(100);
  header.set_derives_tree(true);
  EXPECT_EQ(AcceptedHeader(header).SerializeAsString(), own.SerializeAsString());
}

Grant ListedKey(env::NodeId node) {
  Grant key;
  key.key[0] = static_cast<uint8_t>(node);
  key.role = Role::kNode;
  key.node = node;
  key.is_read_only = node == kReader;
  key.stamp = 10;
  key.storage = journal::Storage::kFilling;
  key.storage_version = 1;
  return key;
}

AccessList WriterAndReader() {
  AccessList list({}, kWriter);
  list.Merge({ListedKey(kWriter), ListedKey(kReader)});
  return list;
}

TEST(ReadOnlyRule, OfItsKeysOnlyItsOwnStorageCounts) {
  std::vector told{ListedKey(kWriter), ListedKey(kReader), ListedKey(4)};
  for (Grant& key : told) {
    key.stamp = 99;
    key.is_read_only = false;
    key.is_removed = key.is_leaving = key.node == kWriter;
    key.storage = journal::Storage::kThin;
    key.storage_version = 2;
  }
  Grant expected = ListedKey(kReader);
  expected.storage = journal::Storage::kThin;
  expected.storage_version = 2;
  EXPECT_EQ(AcceptedKeys(WriterAndReader(), kReader, told), std::vector{expected});
}

TEST(ReadOnlyRule, MemberCannotUnlistItselfOrUseUpTheVersions) {
  std::vector claims(2, ListedKey(kReader));
  claims[0].storage = journal::Storage::kUnlisted;
  claims[0].storage_version = 2;
  claims[1].storage_version = claims[1].machine_version = uint64_t{1} << 62U;
  for (const Grant& claim : claims) {
    EXPECT_EQ(AcceptedKeys(WriterAndReader(), kReader, {claim}), std::vector{ListedKey(kReader)});
  }
}

TEST(ReadOnlyRule, MarkOutlastsRemovalAndUndo) {
  AccessList list = WriterAndReader();
  Grant key = ListedKey(kReader);
  ASSERT_TRUE(list.Remove(key.key, 20, /*is_leaving=*/true).ok());
  EXPECT_TRUE(list.ToRoster().IsReadOnly(kReader));
  key.is_read_only = false;
  ASSERT_TRUE(list.Add(key, 30).ok());
  EXPECT_EQ(list.ToRoster().read_only, std::set{kReader});
}

membership::Peer PeerAt(env::NodeId node, const char* address) {
  return {.node = node, .incarnation = 1, .address = address, .datacentre = {}, .zone = {}};
}

TEST(ReadOnlyRule, GossipNeitherMovesNorAccusesAnother) {
  membership::View view;
  view.Put(kWriter).peer = PeerAt(kWriter, "writer:1");
  membership::Message told;
  told.sender = PeerAt(kReader, "reader:1");
  const membership::Rumor leaves{.peer = told.sender, .state = State::kLeft, .confirmers = {}};
  const membership::Peer writer = view.Find(kWriter)->peer;
  told.rumors = {leaves,
                 {.peer = PeerAt(kWriter, "other:1"), .state = State::kAlive, .confirmers = {}},
                 {.peer = writer, .state = State::kLeft, .confirmers = {}},
                 {.peer = writer, .state = State::kSuspect, .confirmers = {2, kReader}}};
  membership::Message message = told;
  ASSERT_TRUE(RestrictGossip(view, &message));
  EXPECT_EQ(message.rumors, std::vector{leaves});

  view.Put(kWriter).state = State::kSuspect;
  message = told;
  ASSERT_TRUE(RestrictGossip(view, &message));
  const membership::Rumor confirms{
      .peer = writer, .state = State::kSuspect, .confirmers = {kReader}};
  EXPECT_EQ(message.rumors, (std::vector{leaves, confirms}));

  message.kind = membership::Message::Kind::kAck;
  message.subject = kWriter;
  EXPECT_FALSE(RestrictGossip(view, &message));
  message.subject = kReader;
  EXPECT_TRUE(RestrictGossip(view, &message));
}

}  // namespace
}  // namespace kvfs::node::read_only
