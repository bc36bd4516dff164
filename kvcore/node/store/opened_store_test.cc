#include "kvcore/node/store/opened_store.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "kvcore/env/sim/sim_world.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/model/keys.h"
#include "kvcore/node/node.h"
#include "kvcore/node/store/engine_local_store.h"
#include "kvcore/proto/storage.pb.h"
#include "kvcore/replication/store/replica_store.h"

namespace kvfs::node {
namespace {

constexpr uint8_t kJob = 7;

class OpenedStoreTest : public ::testing::Test {
 protected:
  // A mount that was alone: an item, a line of work, a pk that is strong, inode numbers.
  void FillAlone() {
    auto node = world_.Run(Node::Open(NodeOptions{}, world_.env(), "/data"));
    ASSERT_TRUE(node.ok()) << node.status().message();
    client::Commit commit;
    client::Txn& txn = commit.txns.emplace_back();
    txn.pk = "pk";
    txn.writes.push_back({client::Write::Kind::kPut, "ck", "value"});
    txn.work_puts.push_back({line_, "job"});
    txn.set_strong = true;
    ASSERT_TRUE(world_.Run((*node)->client()->Submit(std::move(commit))).status.ok());
    client::Commit erase;  // leaves a line to sweep the state
    erase.txns.emplace_back().pk = "gone";
    erase.txns[0].writes.push_back({client::Write::Kind::kErase, "ck", {}});
    ASSERT_TRUE(world_.Run((*node)->client()->Submit(std::move(erase))).status.ok());
    inode_ = *world_.Run((*node)->client()->AllocateInode());
    names_ = (*node)->client()->info().name_hash_key;
    ASSERT_TRUE(world_.Run((*node)->Close()).ok());
  }
  Result<OpenedStore> Open() {
    return world_.Run(OpenStore(EngineOptions(NodeOptions{}), world_.env(), "/data"));
  }
  Status Found(OpenedStore* opened) {
    const auto owner = [](const replication::WorkKey& line) { return std::optional(line.id); };
    return world_.Run(FoundCluster(Bytes(16, 'c'), owner, world_.env(), opened));
  }
  template <typename Message>
  static Message MessageAt(replication::LocalStore* store, const char* ck) {
    Message message;
    const auto stored = store->Get(replication::PkPrefix(replication::kClusterPk) + ck);
    EXPECT_TRUE(stored.ok()) << ck;
    const auto value = versioning::Decode(stored.value());
    EXPECT_TRUE(message.ParseFromString(value.value().siblings[0].value)) << ck;
    return message;
  }

  env::sim::SimWorld world_;
  const replication::WorkKey line_{.due_millis = 5, .kind = kJob, .id = "pk"};
  uint64_t inode_ = 0;
  SipHashKey names_;
};

TEST_F(OpenedStoreTest, OfAMountThatWasAloneItMakesTheFirstNodes) {
  FillAlone();
  auto opened = Open();
  ASSERT_TRUE(opened.ok()) << opened.status().message();
  ASSERT_TRUE(opened->identity.has_value());
  EXPECT_FALSE(opened->identity->in_cluster);
  EXPECT_FALSE(opened->layouts.has_value());
  const Status founded = Found(&*opened);
  ASSERT_TRUE(founded.ok()) << founded.message();
  EXPECT_EQ(opened->identity->cluster_id, Bytes(16, 'c'));

  EngineLocalStore store(opened->db.get());
  const auto info = MessageAt<replication::pb::ClusterInfo>(&store, replication::kInfoCk);
  EXPECT_EQ(info.name_hash_k0(), names_.k0);
  EXPECT_EQ(info.name_hash_k1(), names_.k1);
  const auto inodes = MessageAt<replication::pb::InodeCounter>(&store, replication::kInodesCk);
  EXPECT_GT(inodes.next(), inode_);
  EXPECT_LT(inodes.next(), inode_ + 100);  // a clean end gives the rest of the block back
  const Bytes prefix = replication::PkPrefix("pk");
  EXPECT_TRUE(*store.Contains(prefix + "ck"));
  EXPECT_TRUE(*store.Contains(prefix + replication::kStrongCk));
  EXPECT_TRUE(*store.Contains(prefix + replication::kPkWorkCk + replication::WorkCk(line_)));
  const uint32_t partition = replication::PartitionOf(replication::PlaceOf("pk"), 8);
  EXPECT_TRUE(*store.Contains(replication::PromiseWrite(partition, {}).key));
  // States stay from now on.
  const Bytes sweeps = replication::WorkPrefix(
      replication::FirstPlace(replication::PartitionOf(replication::PlaceOf("gone"), 8), 8));
  const auto lines = store.Scan(sweeps, replication::PrefixEnd(sweeps));
  for (; lines->Valid(); lines->Next()) {
    EXPECT_NE(replication::DecodeWorkCk(lines->key().substr(sweeps.size()))->kind,
              replication::kSweepWork);
  }
}

TEST_F(OpenedStoreTest, NoMountOpensANodesStoreForItself) {
  FillAlone();
  {
    auto opened = Open();
    ASSERT_TRUE(Found(&*opened).ok());
  }
  EXPECT_TRUE(Open()->identity->in_cluster);
  const auto alone = world_.Run(Node::Open(NodeOptions{}, world_.env(), "/data"));
  EXPECT_EQ(alone.status().code(), Code::kInvalidArgument);
  EXPECT_NE(alone.status().message().find("--listen"), std::string::npos);
}

TEST_F(OpenedStoreTest, ANewOneIsNobodys) {
  auto opened = Open();
  ASSERT_TRUE(opened.ok());
  EXPECT_FALSE(opened->identity.has_value());
  EXPECT_TRUE(opened->addresses.empty());
}

}  // namespace
}  // namespace kvfs::node
