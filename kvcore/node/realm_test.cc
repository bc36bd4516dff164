// A client that is limited to a realm and speaks the protocol of the store by itself: what nodes
// give it, and let it do.
#include <gtest/gtest.h>

#include "kvcore/client/cache/watch_message.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/node/sim_nodes_test_support.h"
#include "kvcore/proto/storage.pb.h"
#include "kvcore/proto/watch.pb.h"
#include "tests/support/units.h"

namespace kvfs::node {
namespace {

namespace pb = replication::pb;
using replication::EncodeRealm;
using replication::Method;

constexpr env::NodeId kLimited = (uint64_t{1} << 63) | (uint64_t{5} << 32);
constexpr uint64_t kTop = 100;
constexpr uint64_t kSecret = 200;
const replication::Realm kRealm{.number = kTop, .first_of_home = uint64_t{1} << 40};

Bytes PkOfHome(uint64_t home) { return replication::PkOfHome(test::kPkTag, home); }

void LimitTheClient(ClusterNodeOptions* options) {
  Grant grant;
  grant.key[0] = 5;
  grant.realm = kRealm;
  options->access.is_on = true;
  options->access.own.push_back(grant);
  options->access.client_number = [](const AccessKey& key) {
    return (uint64_t{1} << 63) | (uint64_t{key[0]} << 32);
  };
}

class RealmTest : public ::testing::Test {
 protected:
  RealmTest() {
    rpc_.emplace(nodes_.world().machine(4).env(), kLimited | 1, 1);
    rpc_->SetLayout(nodes_.node(0)->layouts()->stage());
    rpc_->Start(
        [](env::NodeId, Method, Bytes) -> Task<Result<Bytes>> {
          co_return Status::InvalidArgument("a client serves nobody");
        },
        [this](env::NodeId, Method method, const Bytes& body) {
          pb::ChangedNotice notice;
          if (method == Method::kChanged && notice.ParseFromString(body)) {
            for (const auto& items : notice.items()) {
              told_.insert(items.pk());
            }
          }
        });
    Write(kTop, "a", "open", true);
    Write(kSecret, "a", "secret", false);
  }
  ~RealmTest() override { nodes_.Run(rpc_->Close()); }

  // As somebody with a right to everything.
  void Write(uint64_t home, const Bytes& ck, const Bytes& value, bool marks) {
    client::Commit commit;
    commit.txns.push_back(test::Put(PkOfHome(home), ck, value));
    if (marks) {
      commit.txns[0].writes.push_back(
          {client::Write::Kind::kPut, replication::kRealmCk, EncodeRealm(kTop)});
    }
    const auto done = nodes_.Run(nodes_.client()->Submit(std::move(commit)));
    ASSERT_TRUE(done.status.ok()) << done.status.ToString();
  }
  Bytes ValueAt(uint64_t home, const Bytes& ck) {
    const auto item = nodes_.Run(nodes_.client()->Get({PkOfHome(home), ck}));
    return !item.ok() ? item.status().ToString() : item->has_value() ? (*item)->value() : "none";
  }

  Result<Bytes> Ask(env::NodeId node, Method method, Bytes body) {
    return nodes_.Run(rpc_->Call(node, method, std::move(body), 10 * kSecond));
  }
  // What any node gives away of the pk, in any way it can be asked.
  Bytes ReadAnywhere(const Bytes& pk) {
    Bytes read;
    for (env::NodeId node = 1; node <= 3; ++node) {
      for (const int how : {0, 1, 2}) {
        pb::ReadRequest request;
        request.set_pk(pk);
        request.add_cks("a");
        request.add_ranges()->set_limit(100);
        request.set_settled(how == 1);
        request.set_degraded(how == 2);
        const auto answer = Ask(node, Method::kRead, request.SerializeAsString());
        pb::ReadReply reply;
        if (answer.ok() && reply.ParseFromString(*answer)) {
          for (const auto& entry : reply.entries()) {
            read += entry.value();
          }
          for (const auto& page : reply.pages()) {
            read += page.SerializeAsString();
          }
        }
      }
    }
    return read;
  }
  // Whether any node carries it out, with a majority or without.
  bool WriteAnywhere(client::Txn txn, bool degraded = false) {
    bool decided = false;
    for (env::NodeId node = 1; node <= 3; ++node) {
      pb::SubmitRequest request = replication::ToProto(txn, {77, ++sequence_}, 1, false);
      request.set_degraded(degraded);
      const auto answer = Ask(node, Method::kSubmit, request.SerializeAsString());
      pb::SubmitReply reply;
      decided |= answer.ok() && reply.ParseFromString(*answer) && reply.decided() &&
                 !reply.outcome().conflict();
    }
    return decided;
  }
  // What the client's own mount makes a directory with.
  static client::Txn New(uint64_t home) {
    client::Txn txn = test::Put(PkOfHome(home), "a", "mine");
    txn.writes.push_back({client::Write::Kind::kPut, replication::kRealmCk, EncodeRealm(kTop)});
    return txn;
  }
  void Cut(std::set<env::NodeId> side) { nodes_.world().bus().Partition(side); }

  test::SimNodes nodes_{11, 3, true, false, 0, 1, LimitTheClient};
  std::optional<Rpc> rpc_;
  std::set<Bytes> told_;
  uint64_t sequence_ = 0;
};

TEST_F(RealmTest, ReadsWhatIsInsideAndNothingElse) {
  EXPECT_NE(ReadAnywhere(PkOfHome(kTop)).find("open"), Bytes::npos);
  EXPECT_EQ(ReadAnywhere(PkOfHome(kSecret)), "");
  EXPECT_EQ(ReadAnywhere("K"), "");
  EXPECT_NE(ReadAnywhere(replication::kClusterPk), "");
}

TEST_F(RealmTest, WritesWhatIsInsideAndNothingElse) {
  EXPECT_TRUE(WriteAnywhere(test::Put(PkOfHome(kTop), "a", "mine")));
  EXPECT_EQ(ValueAt(kTop, "a"), "mine");
  EXPECT_FALSE(WriteAnywhere(test::Put(PkOfHome(kSecret), "a", "mine")));
  EXPECT_EQ(ValueAt(kSecret, "a"), "secret");
  // Nor does it make anything its own.
  for (const uint64_t home : {kSecret, kSecret + 1}) {
    EXPECT_FALSE(
        WriteAnywhere(test::Put(PkOfHome(home), replication::kRealmCk, EncodeRealm(kTop))));
  }
  EXPECT_EQ(ReadAnywhere(PkOfHome(kSecret)), "");
  EXPECT_FALSE(WriteAnywhere(test::Put(replication::kClusterPk, replication::kInodesCk, "")));
  EXPECT_TRUE(WriteAnywhere(New(kRealm.first_of_home + 5)));
}

TEST_F(RealmTest, WorkAndChangesOfOthersAreNotTold) {
  pb::WatchRequest watch;
  watch.set_session(1);
  watch.set_partitions(Bytes(client::BitmapBytes(test::SimNodes::kPartitionBits), '\xff'));
  for (env::NodeId node = 1; node <= 3; ++node) {
    ASSERT_TRUE(Ask(node, Method::kWatch, watch.SerializeAsString()).ok());
  }
  for (const uint64_t home : {kTop, kSecret}) {
    client::Commit commit;
    commit.txns.push_back(test::Put(PkOfHome(home), "a", "changed"));
    const client::WorkKey line{.due_millis = 1, .kind = 1, .id = EncodeRealm(home)};
    commit.txns[0].work_puts.emplace_back(line, "what");
    ASSERT_TRUE(nodes_.Run(nodes_.client()->Submit(std::move(commit))).status.ok());
  }
  nodes_.world().scheduler().RunFor(kSecond);
  EXPECT_EQ(told_, std::set<Bytes>{PkOfHome(kTop)});

  std::set<Bytes> ids;
  pb::DueWorkRequest due;
  due.set_now_millis(INT64_MAX - 1);
  due.set_limit(1);
  for (uint32_t partition = 0; partition < 1u << test::SimNodes::kPartitionBits; ++partition) {
    due.clear_partitions();
    due.add_partitions(partition);
    const auto answer = Ask(1, Method::kDueWork, due.SerializeAsString());
    pb::DueWorkReply reply;
    ASSERT_TRUE(answer.ok() && reply.ParseFromString(*answer));
    for (const auto& line : reply.lines()) {
      ids.insert(replication::DecodeWorkCk(line.ck())->id);
    }
  }
  EXPECT_EQ(ids, std::set<Bytes>{EncodeRealm(kTop)});
}

TEST_F(RealmTest, ChunksAreForWhoKnowsThemAndStayForTheOthers) {
  const Bytes data(5000, 'x');
  const client::ChunkId id = Sha256(data);
  const client::ChunkRef secret{.home = kSecret, .ino = 201};
  client::Commit commit;
  commit.chunks.push_back({.id = id, .ref = secret, .data = data});
  commit.txns.push_back(test::Put(PkOfHome(kSecret), "b", "named"));
  ASSERT_TRUE(nodes_.Run(nodes_.client()->Submit(std::move(commit))).status.ok());

  pb::ListChunksRequest list;
  list.set_limit(100);
  pb::DropChunkRequest drop;
  drop.set_id(Bytes(AsBytes(id)));
  drop.mutable_stamp()->mutable_epoch()->set_number(UINT64_MAX);
  drop.add_refs()->set_home(kSecret);
  drop.mutable_refs(0)->set_ino(201);
  for (env::NodeId node = 1; node <= 3; ++node) {
    EXPECT_FALSE(Ask(node, Method::kListChunks, list.SerializeAsString()).ok());
    EXPECT_EQ(Ask(node, Method::kDropChunk, drop.SerializeAsString()).status().code(),
              Code::kReadOnly);
  }
  EXPECT_EQ(*nodes_.Run(nodes_.client()->ReadChunk(id, 0, data.size())), data);
  const pb::DropChunkRequest outside = drop;
  drop.mutable_refs(0)->set_home(kTop);
  *drop.add_more() = outside;
  for (env::NodeId node = 1; node <= 3; ++node) {
    EXPECT_TRUE(Ask(node, Method::kDropChunk, drop.SerializeAsString()).ok());
  }
  EXPECT_TRUE(nodes_.Run(nodes_.client()->ReadChunk(id, 0, data.size())).ok());
}

TEST_F(RealmTest, FollowUpIsNotSentOn) {
  pb::SubmitRequest request =
      replication::ToProto(test::Put(PkOfHome(kTop), "a", "inside"), {77, 1}, 1, false);
  request.set_follow_up(
      replication::ToProto(test::Put(PkOfHome(kSecret), "a", "outside"), {77, 2}, 1, false)
          .SerializeAsString());
  request.set_follow_up_node(2);
  ASSERT_TRUE(Ask(1, Method::kSubmit, request.SerializeAsString()).ok());
  EXPECT_EQ(ValueAt(kTop, "a"), "inside");
  EXPECT_EQ(ValueAt(kSecret, "a"), "secret");
}

// A home that was away does not know what has been made since, and reaches no majority that does.
TEST_F(RealmTest, AHomeThatLagsBehindGivesNothingAway) {
  Cut({3});
  Write(kSecret + 1, "a", "new secret", false);
  nodes_.world().bus().MendAll();
  Cut({3, kLimited | 1});
  nodes_.world().scheduler().RunFor(20 * kSecond);  // until it knows that it is alone
  EXPECT_FALSE(WriteAnywhere(New(kSecret + 1), true));
  EXPECT_EQ(ReadAnywhere(PkOfHome(kSecret + 1)), "");
  EXPECT_FALSE(WriteAnywhere(test::Put(PkOfHome(kSecret), "a", "mine"), true));
  // What is its own it goes on with, and makes more.
  EXPECT_TRUE(WriteAnywhere(test::Put(PkOfHome(kTop), "b", "alone"), true));
  EXPECT_TRUE(WriteAnywhere(New(kRealm.first_of_home), true));
  nodes_.world().bus().MendAll();
  nodes_.world().scheduler().RunFor(20 * kSecond);
  EXPECT_EQ(ValueAt(kTop, "b"), "alone");
  EXPECT_EQ(ValueAt(kSecret, "a"), "secret");
  EXPECT_EQ(ValueAt(kSecret + 1, "a"), "new secret");
}

}  // namespace
}  // namespace kvfs::node
