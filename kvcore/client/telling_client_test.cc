#include "tests/support/telling_client.h"

#include <gtest/gtest.h>

#include <set>

#include "tests/support/local_fs_store.h"

namespace kvfs::client {
namespace {

// A test that cuts a mount off must not get the answers of the standalone store behind it.
TEST(TellingClient, ReportsNoReplicaWhileCutOff) {
  testing::LocalFsStore store;
  std::set<testing::TellingClient*> all;
  testing::TellingClient client(store.client(), store.env(), &all);
  for (const bool reachable : {false, true}) {
    client.SetCutOff(!reachable);
    EXPECT_EQ(store.Await(client.IsInReach("pk")), reachable);
    EXPECT_EQ(*store.Await(client.IsWhole("pk")), reachable);
    EXPECT_EQ(store.Await(client.GetChunkCopies({})).ok(), reachable);
    EXPECT_EQ(store.Await(client.ListReferences({})).ok(), reachable);
  }
}

}  // namespace
}  // namespace kvfs::client
