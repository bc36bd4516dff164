#include "kvcore/node/migrate/migrations.h"

#include <gtest/gtest.h>

#include "kvcore/env/sim/sim_world.h"
#include "kvcore/journal/cache/recent_uses.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/model/branch_note.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/node/node.h"
#include "kvcore/node/store/engine_local_store.h"
#include "kvcore/node/store/opened_store.h"
#include "kvcore/proto/node.pb.h"

namespace kvfs::node {
namespace {

class MigrationTest : public ::testing::Test {
 protected:
  Status OpenAndClose(const NodeOptions& options = {}) {
    KVFS_ASSIGN_OR_RETURN(const auto node, world_.Run(Node::Open(options, world_.env(), "/data")));
    return options.read_only ? Status::Ok() : world_.Run(node->Close());
  }
  OpenedStore Open() {
    return world_.Run(OpenStore(EngineOptions({}), world_.env(), "/data")).value();
  }
  void MakeStore(uint32_t format, std::vector<replication::StoreWrite> writes = {}) {
    ASSERT_TRUE(OpenAndClose().ok());
    const OpenedStore opened = Open();
    replication::StoreWrite& identity = writes.emplace_back(IdentityWrite(*opened.identity));
    pb::Identity record;
    ASSERT_TRUE(record.ParseFromString(identity.value));
    record.set_format(format);
    identity.value = record.SerializeAsString();
    EngineLocalStore store(opened.db.get());
    ASSERT_TRUE(world_.Run(store.Sync(store.Apply(std::move(writes), {}).value())).ok());
  }

  env::sim::SimWorld world_;
};

TEST_F(MigrationTest, OpeningRaisesTheFormatUnlessItIsReadOnly) {
  MakeStore(3);
  NodeOptions read_only;
  read_only.read_only = true;
  ASSERT_TRUE(OpenAndClose(read_only).ok());
  EXPECT_EQ(Open().identity->format, 3U);
  ASSERT_TRUE(OpenAndClose().ok());
  EXPECT_EQ(Open().identity->format, kStoreFormat);
}

TEST_F(MigrationTest, LaterFormatIsRefused) {
  MakeStore(kStoreFormat + 1);
  EXPECT_EQ(OpenAndClose().code(), Code::kInvalidArgument);
}

TEST_F(MigrationTest, TableOfUsesBecomesRowsAndReplacesNone) {
  const Bytes table = journal::CacheStateKey(journal::CacheState::kUses);
  MakeStore(5, {replication::WriteOf(table, replication::EncodeCounts({{7, 100}, {8, 100}})),
                journal::RecentUses::RowOf(8, journal::RecentUses::Use{.last_millis = 200})});
  ASSERT_TRUE(OpenAndClose().ok());
  const OpenedStore opened = Open();
  EngineLocalStore store(opened.db.get());
  journal::RecentUses uses;
  ASSERT_TRUE(uses.Load(&store).ok());
  EXPECT_EQ(uses.Find(7).value().last_millis, 100);
  EXPECT_EQ(uses.Find(8).value().last_millis, 200);
  EXPECT_FALSE(store.Contains(table).value());
}

}  // namespace
}  // namespace kvfs::node
